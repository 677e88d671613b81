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

	createsNoTopics = "#kafka-auto-create = 0\n"
	createsTopics   = "kafka-auto-create = 1\n"
)

// makeSettings writes the settings of a fresh installation. They open the page to the network, as the other ports are,
// and let Kafka clients create topics. The defaults of edged stay, so that no upgrade changes a site.
func (p *packing) makeSettings() error {
	source := filepath.Join(p.root, "deploy", "systemd", "edged.toml")
	text, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	settings := string(text)
	for line, fresh := range map[string]string{pageOnLoopback: pageOnNetwork, createsNoTopics: createsTopics} {
		if !strings.Contains(settings, line) {
			return fmt.Errorf("%s lacks the line %q", source, line)
		}
		settings = strings.Replace(settings, line, fresh, 1)
	}
	return os.WriteFile(filepath.Join(p.made, "edged.toml"), []byte(settings), 0o644)
}
