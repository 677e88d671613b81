package judge

import (
	"slices"
	"strings"

	"edged/internal/base/finding"
	"edged/transport/wire"
)

// An older node sends texts without codes, also when it only passes on the answer of a newer node. This file is the one
// place that draws conclusions from such texts.

// ownFindings returns the findings that a node reports of itself.
func ownFindings(d wire.NodeDescription) []finding.Finding {
	if len(d.Findings) > 0 {
		return d.Findings
	}
	var all []finding.Finding
	for _, text := range d.Problems {
		f := finding.Finding{Code: finding.General, Node: d.ID, Severity: finding.Failure, What: text}
		for _, p := range d.Peers {
			if p.Problem == text {
				f.Explains = append(f.Explains, p.ID)
			}
		}
		all = append(all, f)
	}
	return all
}

// hasDamagedMetadata reports whether a node's replica of the metadata is out of service. Only a text says so.
func hasDamagedMetadata(d wire.NodeDescription) bool {
	return slices.ContainsFunc(ownFindings(d), func(f finding.Finding) bool {
		return strings.HasPrefix(f.What, finding.DamagedMetadata)
	})
}

// advisesToCheck reports whether the text about a pair tells the owner to check a node. The advice has no field.
func advisesToCheck(pair wire.Pair, n wire.Node) bool {
	return strings.Contains(pair.Text, "running and reachable") && strings.Contains(pair.Text, n.Name+" ")
}

// causeOf returns why a probe has failed, or "" if that is not known. It reads the text only if the node sent no cause.
func causeOf(r wire.Reach) finding.Cause {
	switch {
	case r.Cause != "":
		return r.Cause
	case strings.Contains(r.Problem, "connection refused"):
		return finding.CauseRefused
	case strings.Contains(r.Problem, "tls-node-name"):
		return finding.CauseUnlisted
	case strings.Contains(r.Problem, "tls: "), strings.Contains(r.Problem, "x509: "):
		return finding.CauseTLS
	}
	return ""
}
