package config

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"edged/node/security/pairing"
)

// imageConfig returns valid settings of a board from one image.
func imageConfig(t *testing.T) Config {
	c := Default()
	c.DataDir = t.TempDir()
	authority, err := pairing.NewOwnersAuthority()
	if err != nil {
		t.Fatal(err)
	}
	c.TLSCA = writeForImage(t, authority.Cert, 0o644)
	c.TLSCAKey = writeForImage(t, authority.Key, 0o440)
	c.ClusterSecretFile = writeForImage(t, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o440)
	c.Join = []string{JoinLAN}
	c.BootstrapExpect = 3
	return c
}

// writeForImage returns a link to a new file, as k3s mounts it.
func writeForImage(t *testing.T, text []byte, mode os.FileMode) string {
	file := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(file, text, mode), os.Symlink(file, file+".link")); err != nil {
		t.Fatal(err)
	}
	return file + ".link"
}

func TestValidate_findsTheFaultsOfAnImage(t *testing.T) {
	other, err := pairing.NewOwnersAuthority()
	rsaKey, rsaErr := rsa.GenerateKey(rand.Reader, 1024)
	if err := errors.Join(err, rsaErr); err != nil {
		t.Fatal(err)
	}
	rsaText := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(rsaKey)})
	for want, change := range map[string]func(*Config){
		"<nil>":                     func(*Config) {},
		"read by every user":        func(c *Config) { c.TLSCAKey = writeForImage(t, other.Key, 0o644) },
		"ECDSA":                     func(c *Config) { c.TLSCAKey = writeForImage(t, rsaText, 0o600) },
		"not the key of":            func(c *Config) { c.TLSCAKey = writeForImage(t, other.Key, 0o600) },
		"needs cluster-secret-file": func(c *Config) { c.ClusterSecretFile = "" },
		"is set on a witness":       func(c *Config) { c.Role = "witness" },
	} {
		c := imageConfig(t)
		change(&c)
		if got := fmt.Sprint(errors.Join(c.Validate(), c.CheckFirstStart())); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
