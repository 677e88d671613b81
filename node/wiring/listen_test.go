package wiring

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net"
	"strings"
	"testing"

	"edged/node/config"
)

// A program that reads the log as JSON finds each address as a text.
func TestRun_tellsItsAddressesAsTexts(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var out bytes.Buffer
		n := startNodeWith(t, t.TempDir(), func(_ *Config, o *Options) { o.Logger = slog.New(slog.NewJSONHandler(&out, nil)) }, 0)
		awaitReady(t, n)
		n.stop()
		for line := range bytes.Lines(out.Bytes()) {
			var told struct{ Msg, Native, Gossip, Kafka, HTTP string }
			if !bytes.Contains(line, []byte(`"msg":"listening"`)) {
				continue
			}
			if err := json.Unmarshal(line, &told); err != nil || told.Native != n.ports.native.Addr().String() || told.HTTP != n.ports.http.Addr().String() || told.Gossip == "" || told.Kafka == "" {
				t.Errorf("%v: %s", err, line)
			}
			return
		}
		t.Errorf("it does not say where it listens:\n%s", &out)
	})
}

// A port that is taken is said in one line that names the setting to change, and the address once.
func TestNew_takenPortNamesItsSetting(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	taken := ln.Addr().String()
	for setting, set := range map[string]func(*Config){
		"native-addr": func(c *Config) { c.NativeAddr = taken },
		"gossip-addr": func(c *Config) { c.GossipAddr = taken },
		"kafka-addr":  func(c *Config) { c.KafkaAddr = taken },
		"http-addr":   func(c *Config) { c.HTTPAddr = taken },
		"mqtt-addr":   func(c *Config) { c.MQTTAddr = taken },
	} {
		cfg := config.Default()
		cfg.MQTTAddr = config.Off
		cfg.DataDir, cfg.NodeName, cfg.Advertise = t.TempDir(), "test", "127.0.0.1"
		cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
		set(&cfg)
		_, err := New(cfg, Options{})
		if err == nil || !strings.Contains(err.Error(), "choose another with --"+setting) || strings.Count(err.Error(), taken) != 1 || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
