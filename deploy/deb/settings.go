package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const (
	// pageOnLoopback is the default of edged, as the settings file in the sources shows it.
	pageOnLoopback = `#http-addr = "127.0.0.1:7480"` + "\n"
	pageOnNetwork  = "# The next line opens the port to the network. Remove the line to get the default.\n" +
		`http-addr = ":7480"` + "\n"
)

// makeSettings writes the settings of a fresh installation. They open the page to the network, as the other ports are.
// The default of edged stays loopback, so that no upgrade opens a port.
func (p *packing) makeSettings() error {
	source := filepath.Join(p.root, "deploy", "systemd", "edged.toml")
	text, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	before, after, found := strings.Cut(string(text), pageOnLoopback)
	if !found {
		return fmt.Errorf("%s lacks the line %q", source, pageOnLoopback)
	}
	return os.WriteFile(filepath.Join(p.made, "edged.toml"), []byte(before+pageOnNetwork+after), 0o644)
}
