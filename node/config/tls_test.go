package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/transport/secure"
)

// writeCertificate writes a node's certificate with a new authority.
func writeCertificate(t *testing.T) secure.Files {
	t.Helper()
	from, until := time.Now(), time.Now().AddDate(1, 0, 0)
	ca, err := secure.NewAuthority("test", from, until)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(secure.Request{Name: "pi1", Node: true, From: from, Until: until})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := secure.Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	for path, b := range map[string][]byte{f.Cert: pair.Cert, f.Key: pair.Key, f.CA: ca.Cert} {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func TestValidate_certificatesForClients(t *testing.T) {
	own, public := writeCertificate(t), writeCertificate(t)
	serve := func(c *Config) { c.TLSServerCert, c.TLSServerKey = public.Cert, public.Key }
	mixed := func(c *Config) { c.TLSCert, c.TLSKey, c.TLSCA = public.Cert, public.Key, own.CA }
	for i, tc := range []struct {
		change func(*Config)
		fault  string
	}{
		{serve, ""},
		{mixed, ""},
		{func(c *Config) { mixed(c); c.BootstrapExpect = 3 }, "belongs in tls-server-cert"},
		{func(c *Config) { serve(c); c.BootstrapExpect = 3 }, "tls-cert is not set"},
		{func(c *Config) { serve(c); c.TLSRequire = RequireCert }, "set tls-client-ca"},
		{func(c *Config) { serve(c); c.TLSRequire, c.TLSClientCA = RequireCert, own.CA }, ""},
		{func(c *Config) { serve(c); c.TLSServerKey = own.Key }, "tls-server-key "},
		{func(c *Config) { serve(c); c.TLSClientCA = own.Cert }, "tls-client-ca "},
		{func(c *Config) { c.TLSServerCert = public.Cert }, "tls-server-key is not set"},
		{func(c *Config) { c.TLSClientCA = own.CA }, "tls-client-ca needs"},
		{func(c *Config) { c.TLSMinVersion = "1.1" }, "one of 1.2, 1.3"},
	} {
		c := Default()
		tc.change(&c)
		err := c.Validate()
		if (err == nil) != (tc.fault == "") || (err != nil && !strings.Contains(err.Error(), tc.fault)) {
			t.Errorf("case %d: %v, want %q", i, err, tc.fault)
		}
	}
}

// A plain copy of /etc/edged belongs to root. The test makes the error itself, since root may read every file.
func TestFault_unreadableFileSaysWhatToDo(t *testing.T) {
	for cause, want := range map[error]bool{os.ErrPermission: true, os.ErrNotExist: false} {
		var v validator
		v.fault("tls-ca", "%v", &secure.FileError{Which: "ca", Err: &os.PathError{Op: "open", Path: "ca.crt", Err: cause}})
		if got := v.err().Error(); strings.Contains(got, "chgrp edged") != want {
			t.Errorf("%v: %s", cause, got)
		}
	}
}
