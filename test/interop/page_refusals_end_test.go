//go:build linux

package interop

import (
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

// startWithSecret runs three nodes with MQTT that can have users.
func startWithSecret(t *testing.T) *cluster {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	return startNodes(t, 3, func(i int, n *node) {
		withMQTT(t)(i, n)
		n.args = []string{"--cluster-secret-file", secret}
	})
}

func TestPage_endsARefusalWhenItsSensorSignsInAtAnotherNode(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	nodes := startWithSecret(t).nodes
	nodes[0].asOwner(t, "user add ann --password-file PASSWORD --yes")
	for _, n := range nodes {
		eventually(t, "the user at "+n.name, func() error { return knowsUsers(n) })
	}
	b.open(bookmark("ann", nodes[0].addr.HTTP, "clients"))
	signInAs(t, nodes[1], "hall-sensor", "wrong")
	b.shows("#refusal-list .bad", "the password is wrong")
	signInAs(t, nodes[2], "hall-sensor", pagePassword)
	b.shows("#refusal-list", "Has signed in since")

	failTogether(t, nodes[1], "ESP-1a2b", "ESP-3c4d", "ESP-5e6f")
	b.shows("#refusal-list li", "ESP-1a2b", "ESP-3c4d", "ESP-5e6f", "Correct the password")
	signInAs(t, nodes[1], "ESP-7a8b", pagePassword)
	b.equals(countOf("#refusal-list .bad"), "0")
	b.shows("#sentence.well", "The nodes are well")
}

// knowsUsers returns an error until a node asks for a password.
func knowsUsers(n *node) error {
	resp, err := plainHTTP.Get("http://" + n.addr.HTTP + "/topics")
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusUnauthorized {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}
