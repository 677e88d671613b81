package pairer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"edged/internal/access/pairing"
	"edged/internal/data/stranded"
	"edged/node/board"
	"edged/node/config"
	"edged/record"
	"edged/storage"
)

// ErrJoining is why a node restarts after edgectl join.
var ErrJoining = errors.New("this node joins another cluster")

// joinByCode pairs with the member that gave out a code, and commits the join. Nothing changes before that commit. The
// next Node of this process, or of the next one, sets the data aside.
func (s *Service) joinByCode(ctx context.Context, call pairing.JoinCall) (r pairing.Reply, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cfg := *s.Settings()
	if err := s.mayJoin(cfg, call); err != nil {
		return r, err
	}
	if r.Holds = s.holdings(); r.Holds != "" && !call.SetAside {
		return r, nil
	}
	g, err := pairing.Join(ctx, s.Network, call.Code, call.Hints, s.broadcasts(), pairing.Request{
		Name: cfg.NodeName, Fixed: cfg.Explicit("node-name"), Hosts: s.certificateHosts(), Features: s.Features,
		Witness: call.Witness || cfg.IsWitness() && cfg.Explicit("role"),
	})
	if err != nil {
		if ctx.Err() != nil { // the search was cut short, so its error would blame the network
			err = errors.New("edged stopped during the join, and its log says why. A removed node needs an empty data directory to join")
		}
		return r, err
	}
	const again = "Nothing has changed here. The code is used up; `sudo edgectl pair` prints a new one"
	result, err := s.resultOf(g, cfg)
	if err != nil {
		return r, fmt.Errorf("%w; remove the setting and restart edged. %s", err, again)
	}
	nc, err := s.Network.Dial(ctx, g.Join[0])
	if err != nil {
		return r, fmt.Errorf("%w for gossip: %s: %w. %s", pairing.ErrNoAnswer, g.Join[0], err, again)
	}
	if via, ok := s.via(nc); ok {
		result.SetVia(via)
	}
	_ = nc.Close() // it only had to open
	if call.Witness {
		result.Set("role", "witness")
	}
	if r.Holds = s.holdings(); r.Holds != "" && !call.SetAside {
		return r, fmt.Errorf("this node has just received %s; stop its clients, or add --yes. %s", r.Holds, again)
	}
	if r.Aside, err = result.Commit(s.Data); err != nil {
		return r, fmt.Errorf("%w. %s", err, again)
	}
	s.joining.Store(true)
	s.Events.Nameless().Info(board.EventMembership,
		fmt.Sprintf("this node joins cluster %s as %s; its data goes to %s", g.Cluster, g.Name, r.Aside))
	return r, nil
}

// mayJoin returns the obstacles that show before the code is used.
func (s *Service) mayJoin(cfg config.Config, call pairing.JoinCall) error {
	inside := cfg.SettingsInDataDir()
	switch {
	case s.joining.Load():
		return errors.New("this node is joining a cluster already")
	case !s.Restarts:
		return errors.New("the program that runs this node cannot restart it, so it cannot join by a code")
	case slices.ContainsFunc(s.codes.Keys(), func(k []byte) bool { return string(k) == string(call.Code) }):
		return errors.New("this node has printed the code; paste the line on the new device")
	case len(s.View.Up()) > 1:
		return errors.New("this node is a member of a cluster with other nodes; to move it, run `edgectl node remove` there first, " +
			"then start it with an empty data directory")
	case cfg.BootstrapExpect == 1 || cfg.BootstrapExpect > 0 && call.Witness:
		return fmt.Errorf("%w; remove the setting and restart edged", conflict(cfg, "bootstrap-expect", "lets this node form a cluster"))
	case call.Witness && cfg.Explicit("role") && !cfg.IsWitness():
		return fmt.Errorf("%w; remove the setting and restart edged", conflict(cfg, "role", "conflicts with --witness"))
	case len(inside) > 0:
		return conflict(cfg, inside[0], "names a file in the data directory, which the join sets aside; move the file elsewhere")
	}
	return nil
}

func conflict(cfg config.Config, setting, what string) error {
	return fmt.Errorf("the setting %s (%s) %s", setting, cfg.Source(setting), what)
}

// holdings says what the node would set aside that a person may miss; "" if there is nothing.
func (s *Service) holdings() string {
	var all []string
	if slices.ContainsFunc(s.Store.Groups(), func(g storage.GroupState) bool {
		return g.Group != record.MetadataGroup && (g.NextOffset > 0 || g.Err != nil)
	}) {
		all = append(all, "records")
	}
	if sets, err := stranded.Count(s.Data); sets.Records > 0 || err != nil {
		all = append(all, "stranded records (see `edgectl put-back`)")
	}
	if s.Trust.Closed() {
		all = append(all, "users")
	}
	if len(s.View.Picture().NodesSorted()) > 1 {
		all = append(all, "a place in a cluster whose other nodes are away")
	}
	return strings.Join(all, " and ")
}

// resultOf returns what a device stores of a grant. Explicit settings stay in force, so the error names the first one
// with which the cluster would refuse the device.
func (s *Service) resultOf(g pairing.Grant, cfg config.Config) (r pairing.Result, _ error) {
	r.Set("cluster", g.Cluster)
	r.Set("node-name", g.Name)
	r.Set("join", g.Join...)
	if cfg.Explicit("cluster") && cfg.Cluster != g.Cluster {
		return r, conflict(cfg, "cluster", fmt.Sprintf("is %q, and the cluster is %q", cfg.Cluster, g.Cluster))
	}
	if cfg.Explicit("cluster-secret-file") {
		own, err := cfg.ClusterSecrets()
		if err != nil || (len(own) == 0) != (len(g.Secrets) == 0) || len(own) > 0 && !bytes.Equal(own[0], g.Secrets[0]) {
			return r, conflict(cfg, "cluster-secret-file", "does not give this node the cluster's secret")
		}
	} else if len(g.Secrets) > 0 {
		r.SetSecrets(g.Secrets)
	}
	switch own := cfg.Explicit("tls-cert"); {
	case own && len(g.CA) == 0 && cfg.TLSRequire != config.RequireNone:
		return r, conflict(cfg, "tls-cert", "turns TLS on, and the cluster has none")
	case own && len(g.CA) > 0 && s.trusts(cfg.TLSCA, g.CA) != nil:
		return r, conflict(cfg, "tls-ca", "does not have the cluster's authority")
	case len(g.CA) == 0 && !own && cfg.TLSRequire != config.RequireNone &&
		(cfg.TLSServerCert != "" || cfg.TLSRequire == config.RequireCert):
		return r, conflict(cfg, "tls-require", "needs node certificates, and the cluster has none")
	case own || len(g.CA) == 0:
		return r, nil
	}
	r.SetCertificate(g.CA, g.Cert)
	r.Set("tls-node-name", g.NodeNames...)
	if g.TLSRequire != config.RequireNone || cfg.TLSServerCert == "" { // a node that requires TLS of its clients keeps doing so
		r.Set("tls-require", g.TLSRequire)
	}
	return r, nil
}
