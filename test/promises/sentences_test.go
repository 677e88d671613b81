package promises

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// readSentences has the words that the nodes, the client or the edgectl of release 0.11 look for in what this release
// sends or stores, by the file that writes them. They stay while a cluster can be upgraded from 0.11.
var readSentences = map[string][]string{
	"client/sender.go":                          {"a batch of %d bytes, the topic takes %d (max.message.bytes)"},
	"internal/access/permit/permit.go":          {"an MQTT deny rule matches a key", "read the history only"},
	"internal/admin/admin.go":                   {"read history:"},
	"internal/base/limits/findings.go":          {"%d %% of the room for %s is in use"},
	"internal/base/nodename/nodename.go":        {"node %d (%s)"},
	"internal/base/sharedaddr/event.go":         {"the shared address"},
	"internal/base/witness/witness.go":          {"a witness only votes; use a node that holds records"},
	"internal/cluster/heal/replace_metadata.go": {"the copy of the metadata here is damaged"},
	"internal/data/backup/keep.go":              {"compaction has removed older values"},
	"internal/data/stranded/log.go":             {"missing or damaged"},
	"internal/standby/standby.go":               {"the node waits for its disk: "},
	"login/history.go":                          {"the rule for history", "read history:"},
	"login/login.go":                            {"an MQTT deny rule hides"},
	"node/large.go":                             {"a batch of %d bytes, topic %s takes %d (max.message.bytes)"},
	"node/verdict.go":                           {"check that the other nodes are running and reachable"},
	"partition/elect.go":                        {"node %d was elected"},
	"partition/group.go":                        {"node %d was elected"},
	"partition/produce.go":                      {"a batch of %d bytes, the topic takes %d (max.message.bytes)"},
	"partition/producers.go":                    {"where %d should follow"},
	"node/serve/append.go": {
		"a batch of %d bytes, the topic takes %d (max.message.bytes)", "has no key, and topic %q is compacted",
	},
	"node/serve/pair.go": {
		"Check that they are running and reachable", "Check that it is running and reachable before",
		"Check that %s is running and reachable. Do not", "Check that %s is running and reachable. If",
	},
	"internal/base/finding/phrases.go": {"run: edgectl doctor", "; advertising ", " are now supported by all nodes"},
	"record/errors.go": {
		"this cluster has users: give a user name and a password", "the node is not part of a cluster yet; retry",
	},
}

// literalsOf returns the string literals of a file, one in each line.
func literalsOf(t *testing.T, path string) string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for n := range ast.Preorder(file) {
		if literal, is := n.(*ast.BasicLit); is && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // The parser has checked it.
			all = append(all, text)
		}
	}
	return strings.Join(all, "\n")
}

func TestSentences_thatRelease011ReadsKeepTheirWords(t *testing.T) {
	for file, sentences := range readSentences {
		literals := literalsOf(t, filepath.Join("..", "..", file))
		for _, words := range sentences {
			if !strings.Contains(literals, words) {
				t.Errorf("%s no longer says %q, by which release 0.11 decides", file, words)
			}
		}
	}
}
