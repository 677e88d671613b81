package edgectl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"edged/client"
	"edged/internal/rights"
	"edged/internal/text/units"
	"edged/node/security/certs"
	"edged/node/security/lock"
	"edged/transport/secure/keyfile"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

// maxTrustedListed bounds the lines of each kind in the list of what stays trusted.
const maxTrustedListed = 20

// trustedKind is one kind of thing that an open cluster has let in, and that the first user does not shut out.
type trustedKind struct {
	title  string
	remove string // how to remove such a thing
	all    string // the command that lists all
	lines  []string
	err    error // why the lines are missing or incomplete
}

// stillTrusted is what a cluster has let in before its first user.
type stillTrusted []trustedKind

// askStillTrusted asks an open cluster whom it trusts. The caller asks before it adds the first user, because this
// connection may have no rights afterwards. A failed request shows in the list. The list is nil unless isFirstUser.
func askStillTrusted(c *cli.Context, cl client.Admin, isFirstUser bool) stillTrusted {
	if !isFirstUser {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	md, err := cl.Metadata(ctx, []string{})
	return slices.Concat(
		stillTrusted{trustedNodes(md.Nodes, err)},
		rulesAndQuotas(ctx, cl),
		stillTrusted{openCodes(ctx, cl)},
		trustedCertificates(ctx, cl),
	)
}

// trustedNodes lists the nodes of a cluster. err says why they are not known.
func trustedNodes(nodes []wire.Node, err error) trustedKind {
	kind := trustedKind{title: "nodes", remove: "edgectl node remove --stolen NAME", all: "edgectl node list", err: err}
	if len(nodes) == 1 {
		return kind // The only node has founded the cluster, and cannot be removed.
	}
	names := namesOf(nodes)
	for _, n := range nodes {
		kind.lines = append(kind.lines, names.of(n.ID)+" at "+n.Native)
	}
	return kind
}

func rulesAndQuotas(ctx context.Context, cl client.Admin) stillTrusted {
	users, err := cl.Users(ctx)
	rules := trustedKind{
		title:  "rules",
		remove: "edgectl acl remove USER WHAT WHERE",
		all:    "edgectl acl list",
		lines:  texts(users.Rules, ruleText),
		err:    err,
	}
	quotas := trustedKind{
		title:  "quotas",
		remove: "edgectl quota set WHO --write 0 --read 0, with --client for a client",
		all:    "edgectl quota list",
		lines:  texts(users.Quotas, quotaText),
		err:    err,
	}
	return stillTrusted{rules, quotas}
}

func openCodes(ctx context.Context, cl client.Admin) trustedKind {
	cluster, err := lock.Describe.Call(ctx, cl, struct{}{})
	kind := trustedKind{
		title:  "open pairing codes",
		remove: "wait 10 minutes, or restart the node",
		all:    "edgectl doctor --json",
		err:    err,
	}
	for _, n := range cluster.Nodes {
		if n.State != lock.Running {
			kind.lines = append(kind.lines, n.Name+" cannot say")
		} else if n.OpenCodes > 0 {
			kind.lines = append(kind.lines, units.Count(n.OpenCodes, "code")+" on "+n.Name)
		}
	}
	return kind
}

// trustedCertificates returns the authorities that the nodes accept, and the known certificates of clients.
func trustedCertificates(ctx context.Context, cl client.Admin) stillTrusted {
	listing, err := certs.List.Call(ctx, cl, struct{}{})
	if err == nil && len(listing.Unanswered) > 0 {
		err = fmt.Errorf("no answer from %s", strings.Join(listing.Unanswered, ", "))
	}
	authorities := trustedKind{
		title:  "authorities, with every certificate that they have signed",
		remove: "take the authority out of its setting; if pairing made it, run edgectl cert new-authority",
		all:    "edgectl cert list",
		err:    err,
	}
	clients := trustedKind{
		title: "known certificates of clients", remove: "edgectl cert revoke NAME", all: "edgectl cert list",
	}
	for _, e := range listing.Certificates {
		line := fmt.Sprintf("%s (SHA-256 %.16s)", e.Name, e.Fingerprint)
		admitsClients := strings.HasPrefix(e.Setting, "tls-") || strings.HasPrefix(e.Setting, "mqtt-listener")
		switch {
		case e.State == certs.Known:
			clients.lines = append(clients.lines, line)
		case e.Kind == keyfile.Authority && admitsClients:
			authorities.lines = append(authorities.lines, line+" in "+e.Setting)
		}
	}
	slices.Sort(authorities.lines)
	authorities.lines = slices.Compact(authorities.lines) // Most nodes have the same authority.
	return stillTrusted{authorities, clients}
}

// isEmpty reports whether the cluster is known to have let in nothing of a kind.
func (k trustedKind) isEmpty() bool { return len(k.lines) == 0 && k.err == nil }

// print writes the list. It writes nothing for the nil list of a cluster that had users already.
func (s stillTrusted) print(w io.Writer) {
	if s == nil {
		return
	}
	var b strings.Builder
	kinds := slices.DeleteFunc(slices.Clone(s), trustedKind.isEmpty)
	if len(kinds) == 0 {
		b.WriteString("No other node, certificate or authority was let in before the first user.\n")
	} else {
		b.WriteString("These were let in before the first user, and stay trusted. Remove what you do not know.\n")
	}
	for _, kind := range kinds {
		fmt.Fprintf(&b, "%s:\n", kind.title)
		for _, line := range kind.lines[:min(len(kind.lines), maxTrustedListed)] {
			fmt.Fprintf(&b, "  %s\n", printable(line))
		}
		if more := len(kind.lines) - maxTrustedListed; more > 0 {
			fmt.Fprintf(&b, "  and %d more; see %s\n", more, kind.all)
		}
		if kind.err != nil {
			fmt.Fprintf(&b, "  not all are known: %s; see %s\n", oneLine(kind.err), kind.all)
		}
		fmt.Fprintf(&b, "  → to remove: %s\n", kind.remove)
	}
	_, _ = io.WriteString(w, b.String()) // The user exists, whether or not the list can be written.
}

// askShutListeners names the MQTT listeners whose anonymous clients the first user shuts out. A failed request names
// none, and askStillTrusted reports it.
func askShutListeners(c *cli.Context, cl client.Admin, users wire.Users) (warnings []string) {
	isForAnonymous := func(r wire.Rule) bool { return r.User == rights.AnonymousUser }
	if len(users.Users) > 0 || slices.ContainsFunc(users.Rules, isForAnonymous) {
		return nil
	}
	ctx, cancel := countContext(c)
	defer cancel()
	cluster, _ := lock.Describe.Call(ctx, cl, struct{}{})
	for _, n := range cluster.Nodes {
		for _, port := range n.Ports {
			if port.NeedsAnonymousRule {
				const format = "port %d of %s now refuses its anonymous MQTT clients, until you type: " +
					"edgectl acl allow %s write FILTER"
				warnings = append(warnings, fmt.Sprintf(format, port.Number, printable(n.Name), rights.AnonymousUser))
			}
		}
	}
	return warnings
}
