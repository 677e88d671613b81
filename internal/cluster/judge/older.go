package judge

import (
	"strings"

	"edged/internal/base/detail"
	"edged/internal/base/finding"
	"edged/transport/wire"
)

// An older node sends texts without their codes or details, also when it only passes on the answer of a newer node. This
// file is the one place that draws conclusions from such texts. Release 0.11 is the last that needs it.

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

// detailOf returns the detail of a finding. It reads the texts only if the node sent no detail.
func detailOf(f finding.Finding) detail.Kind {
	switch {
	case f.Detail != "":
		return f.Detail
	case strings.HasPrefix(f.What, "the copy of the metadata here is damaged"):
		return detail.DamagedMetadata
	case f.Do == "check that the other nodes are running and reachable":
		return detail.CutOff
	}
	return ""
}

// advisesToCheck reports whether the text about a pair tells the owner to check a node. It reads the text only if the
// node sent no field for that.
func advisesToCheck(pair wire.Pair, n wire.Node) bool {
	if pair.ToCheck != 0 {
		return n.ID == pair.ToCheck || n.ID == pair.AlsoToCheck
	}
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
