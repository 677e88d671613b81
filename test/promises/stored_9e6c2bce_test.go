//go:build linux

package promises

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Release 0.13 has added the newest value of each field to devices.json, and the revoked key of a removed node to the
// metadata.
func TestStored_additionsOfTheThirteenthReleaseAreKept(t *testing.T) {
	notInShort(t)
	thirteenth := numbered("0.13")
	if *update {
		thirteenth.write(t, t.Name(), "additions")
	}
	t.Parallel()
	files := filepath.Join("testdata", thirteenth.commit, "additions", "stopped")
	n := newMQTTNode(t)
	certs := filepath.Join(filepath.Dir(n.data), "certificates")
	if writing {
		start(n)
		revokeKeyOfNode(t, n, certs)
		keepFieldsOfDevice(t, n)
		pack(t, []*node{n}, files, []string{keptDevice}, "certificates")
		return
	}
	unpack(t, files+"-n1.tar.gz", filepath.Dir(n.data))
	start(n)
	awaitDevice(n, readLines(t, files+".txt")[0], `"text":"8"`, `"text":"12"`)
	if err := connectsWith(t, n, certs, "sensor"); err != nil {
		t.Errorf("a valid certificate: %v", err)
	}
	if connectsWith(t, n, certs, "removed") == nil {
		t.Error("the key of the removed node works")
	}
}

// keptDevice is only in devices.json, because no message in the log has that name.
const keptDevice = "home/renamed"

// keepFieldsOfDevice leaves a stopped node with a device whose last message lacks one of its fields.
func keepFieldsOfDevice(t *testing.T, n *node) {
	const sender = "home/meter"
	publishMQTT(t, n, sender, 1, `{"power":7,"energy":12}`)
	publishMQTT(t, n, sender, 1, `{"power":8}`)
	awaitDevice(n, sender, `"text":"8"`, `"text":"12"`)
	renamed := strings.ReplaceAll(string(stopWithDevicesSaved(n)), sender, keptDevice)
	if err := os.WriteFile(filepath.Join(n.data, "devices.json"), []byte(renamed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// revokeKeyOfNode pairs a node under the owner's authority, and removes that node. The directory gets the authority,
// a client's certificate "sensor", and the node's certificate "removed".
func revokeKeyOfNode(t *testing.T, n *node, certs string) {
	if err := os.Mkdir(certs, 0o700); err != nil {
		t.Fatal(err)
	}
	mustManage(t, n, "cert", "--dir", certs, "--days", "10950", "--client", "sensor")
	other := newNode(t, n.programs, "n2")
	start(other)
	code := regexp.MustCompile(`join (?:--\S+ )*(\S+)`).FindStringSubmatch(onMachine(n, "pair", "--ca-dir", certs))[1]
	onMachine(other, "join", "--yes", code, n.addr.Native)
	eventually(t, "the node has joined", func() error {
		if list := mustManage(t, n, "cert", "list"); !strings.Contains(list, "n2") {
			return errors.New(list)
		}
		return nil
	})
	card, err := os.ReadFile(filepath.Join(other.data, "pairing", "node.pem"))
	for _, name := range []string{"removed.crt", "removed.key"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(certs, name), card, 0o600))
	}
	if err := errors.Join(err, connectsWith(t, n, certs, "removed")); err != nil {
		t.Fatal(err)
	}
	mustManage(t, n, "node", "remove", "--force", "--yes", "n2")
	eventually(t, "the key is revoked", func() error {
		if connectsWith(t, n, certs, "removed") == nil {
			return errors.New("the key works")
		}
		return nil
	})
}

// onMachine runs edgectl at the node's own socket until the command succeeds, and returns its output.
func onMachine(n *node, args ...string) (out string) {
	eventually(n.t, "edgectl "+strings.Join(args, " "), func() error {
		got := run(n.t, filepath.Join(n.programs, "edgectl"), "", append([]string{"--node", n.socket()}, args...)...)
		if got.code != 0 {
			return errors.New(got.err)
		}
		out = got.out
		return nil
	})
	return out
}
