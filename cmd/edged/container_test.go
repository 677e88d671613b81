package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"edged/node/config"
)

func TestHealth_asksLivezWhereTheNodeListens(t *testing.T) {
	var stuck atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" || stuck.Load() {
			http.Error(w, "the log writer is stuck", http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	cfg := config.Config{DataDir: t.TempDir(), HTTPAddr: "127.0.0.1:0"}
	if got := httpAddrOf(cfg); got != cfg.HTTPAddr {
		t.Errorf("before the first start the address is %s", got)
	}
	if err := os.WriteFile(filepath.Join(cfg.DataDir, "addresses.json"), fmt.Appendf(nil, `{"http":%q}`, s.Listener.Addr()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkHealth(t.Context(), httpAddrOf(cfg)); err != nil {
		t.Error(err)
	}
	stuck.Store(true)
	if err := checkHealth(t.Context(), httpAddrOf(cfg)); err == nil || !strings.Contains(err.Error(), "the log writer is stuck") {
		t.Errorf("a stuck node: %v", err)
	}
	if err := checkHealth(t.Context(), cfg.HTTPAddr); err == nil || !strings.Contains(err.Error(), "does not answer") {
		t.Errorf("no node: %v", err)
	}
}

func TestContainerError_namesTheOwnerThatAVolumeNeeds(t *testing.T) {
	denied := config.BeyondRestart(fmt.Errorf("mkdir: %w", syscall.EACCES))
	t.Setenv("container", "")
	if err := containerError(denied); strings.Contains(err.Error(), "container") {
		t.Errorf("outside a container: %v", err)
	}
	t.Setenv("container", "oci")
	var final *config.Error
	want := fmt.Sprintf("chown -R %d:%d", os.Getuid(), os.Getgid())
	if err := containerError(denied); !errors.As(err, &final) || !strings.Contains(err.Error(), want) {
		t.Errorf("in a container: %v", err)
	}
	key := &config.Error{Faults: []string{"tls-key: open /tls/edged.key: " + syscall.EACCES.Error()}}
	if err := containerError(key); !strings.Contains(err.Error(), want) {
		t.Errorf("a file of the settings: %v", err)
	}
	if err := containerError(syscall.EIO); strings.Contains(err.Error(), "chown") {
		t.Errorf("another error: %v", err)
	}
}
