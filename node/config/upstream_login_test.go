package config

import (
	"strings"
	"testing"
)

func TestUpstreamLogin_faultsNameTheSetting(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"upstream-mechanism":            func(c *Config) { c.UpstreamMechanism = "gssapi" },
		"upstream-oauth-url is not set": func(c *Config) { c.UpstreamMechanism = "OAUTHBEARER" },
		"upstream-user is not set":      func(c *Config) { c.UpstreamOAuthURL = "https://login.example.com/token" },
		"upstream-oauth-extensions has": func(c *Config) { c.UpstreamOAuthExtensions = "logicalCluster" },
		"upstream-proxy is":             func(c *Config) { c.UpstreamProxy = "pi:hidden@proxy:3128" },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error()+c.TOML(), "hidden") {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
