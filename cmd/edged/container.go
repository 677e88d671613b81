package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"edged/node/board"
	"edged/node/config"
	"edged/node/wiring"

	"github.com/urfave/cli/v2"
)

const (
	healthTimeout  = 10 * time.Second
	maxHealthBytes = 4 << 10 // of addresses.json, and of the node's answer
)

// healthCommand is the health check of the container image, which has no curl.
func healthCommand() *cli.Command {
	return &cli.Command{
		Name: "health", Usage: "exit with 0 if the node on this machine works, and with 1 if not",
		HideHelpCommand: true, OnUsageError: onUsageError, Flags: settingFlags(),
		Description: `This is the health check of a container. It asks the node's /livez, so a node
that waits for other nodes is healthy. "edgectl status" describes the cluster.`,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usage(c, "unexpected argument %q", c.Args().First())
			}
			cfg, faults := load(c, installed) // the node may have flags that complete these settings
			cfg.DataDir = runningDataDir(c, cfg)
			guessed := cfg.Source("http-addr") == "default" && cfg.Source("data-dir") == "default"
			if faults != nil && guessed && settingsFileOf(c) != "" && notedHTTPAddr(cfg.DataDir) == "" {
				// The default port may be another node's. The exit code stays 1, so faults is not wrapped.
				return fmt.Errorf("%s\nthe settings do not say where the node is; correct them, or name its directory with --data-dir",
					faults.Error())
			}
			if err := checkHealth(c.Context, httpAddrOf(cfg)); err != nil {
				return err
			}
			_, err := fmt.Fprintln(c.App.Writer, "ok")
			return err
		},
	}
}

// httpAddrOf returns where the node of a data directory serves HTTP. Its own note wins, because it may have had a flag.
func httpAddrOf(cfg config.Config) string { return cmp.Or(notedHTTPAddr(cfg.DataDir), cfg.HTTPAddr) }

func notedHTTPAddr(dataDir string) string {
	var at wiring.Addrs
	b, err := board.ReadFile(filepath.Join(dataDir, "addresses.json"), maxHealthBytes)
	if err != nil || json.Unmarshal(b, &at) != nil {
		return ""
	}
	return at.HTTP
}

func checkHealth(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/livez", nil)
	if err != nil {
		return fmt.Errorf("http-addr is %q: %w", addr, err)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // never through $HTTP_PROXY
	if err != nil {
		return fmt.Errorf("the node does not answer at %s: %w; see its log", addr, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	why, _ := io.ReadAll(io.LimitReader(resp.Body, maxHealthBytes)) // the status is enough without it
	return fmt.Errorf("the node at %s answers %d: %q", addr, resp.StatusCode, strings.TrimSpace(string(why)))
}

// containerError adds what to do if the user of a container may not open a volume or a mounted file.
func containerError(err error) error {
	if advice := board.OwnerAdvice(err.Error()); advice != "" {
		return fmt.Errorf("%w\n%s", err, advice)
	}
	return err
}

// explainKafkaAddress says what a published Kafka port needs. A node cannot find out the host's address and port.
func explainKafkaAddress(log *slog.Logger, cfg config.Config) {
	if board.InContainer() && cfg.Advertise == "" && cfg.KafkaAdvertise == "" && len(cfg.KafkaListeners) == 0 {
		log.Info("Kafka clients are sent to this container's own address; for a published port, set EDGED_KAFKA_ADVERTISE=HOST:PORT")
	}
}
