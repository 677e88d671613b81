package container

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// single is the node of docs/reference/container.md. Each container of it has a new host name.
func single(name, volume string, options ...string) service {
	return service{name: name, options: append([]string{"--memory", "256m", "--volume", volume + ":/var/lib/edged"}, options...)}
}

// directory returns a new directory of the host that belongs to a user.
func (h *host) directory(name string, user int) string {
	h.t.Helper()
	dir := filepath.Join(h.dir, name)
	must(h.t, os.Mkdir(dir, 0o755))
	must(h.t, os.Chown(dir, user, user))
	return dir
}

// once returns a command in a container of its own, without a network.
func (h *host) once(options []string, args ...string) []string {
	return append(append(h.podmanRun(append([]string{"--rm", "--network", "none"}, options...)...), image), args...)
}

// refused runs a command that has to fail and print want.
func (h *host) refused(want string, args ...string) {
	h.t.Helper()
	out, err := h.try("", args...)
	if err == nil || !strings.Contains(out, want) {
		h.t.Errorf("%s does not fail with %q: %v\n%s", strings.Join(args, " "), want, err, out)
	}
}

func (h *host) useNode(name string) {
	h.t.Helper()
	h.awaitReady()
	h.useKafka("host", h.running[name].address+":9092")
}

func TestImage_keepsItsDataAfterAKillUnderANewHostName(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	volume := h.directory("volume", 65532)
	must(t, os.Mkdir(filepath.Join(volume, "lost+found"), 0o700)) // of root, as on a disk of its own
	s := single("edged", volume, "--health-cmd", `["edged","health"]`)
	h.start(s)
	h.awaitReady()
	h.run(h.exec(s.name, "edgectl", "topic", "create", "readings")...)
	h.useNode(s.name)
	h.refused("in use by another process", h.once(s.options)...) // a second container on the volume
	h.run(h.podman("healthcheck", "run", s.name)...)
	h.run(h.podman("kill", s.name)...)
	h.run(h.podman("wait", s.name)...)
	h.discard(s.name)
	h.start(s)
	h.useNode(s.name)
	h.run(h.podman("healthcheck", "run", s.name)...)
}

func TestImage_startsOnAFullVolumeAndWritesWhenThereIsRoom(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	volume := h.directory("volume", 0)
	h.need("a tmpfs", "", "mount", "-t", "tmpfs", "-o", "size=512m,uid=65532,gid=65532,mode=750", "tmpfs", volume)
	t.Cleanup(func() { _, _ = h.try("", "umount", "--lazy", volume) })
	s := single("edged", volume)
	h.start(s)
	h.awaitReady()
	h.run(h.exec(s.name, "edgectl", "topic", "create", "readings")...)
	h.useNode(s.name)
	h.stop(s.name)
	h.refused("No space left", "dd", "if=/dev/zero", "of="+volume+"/other", "bs=1M")
	h.start(s)
	h.await("ok", h.exec(s.name, "edged", "health")...) // a restart would not help
	h.await(h.sent[len(h.sent)-1], h.in("host", "kcat", "-b", h.running[s.name].address+":9092", "-C", "-e", "-t", "readings")...)
	must(t, os.Remove(volume+"/other"))
	h.useNode(s.name)
}

func TestImage_takesPasswordsAndReloadsMountedCertificates(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	tls := h.directory("tls", 0)
	asRoot := []string{"--user", "0", "--volume", tls + ":/tls", "--entrypoint", "edgectl"}
	h.run(h.once(asRoot, "cert", "--dir", "/tls", "edged", hostAddress)...)
	s := single("edged", "data", "--volume", tls+":/tls:ro",
		"--env", "EDGED_TLS_CERT=/tls/edged.crt", "--env", "EDGED_TLS_KEY=/tls/edged.key", "--env", "EDGED_TLS_CA=/tls/ca.crt")
	h.refused("sudo chown -R 65532", h.once(s.options)...)
	key := filepath.Join(tls, "edged.key")
	must(t, os.Chown(key, 65532, 65532))
	s.ports = map[string]int{"1883": 1883}
	h.start(s)
	h.publish(s.name)
	h.await("ok", h.exec(s.name, "edged", "health")...)
	h.await("", h.exec(s.name, "edgectl", "status")...)
	h.feed("a long password\n", h.podman("exec", "-i", s.name, "edgectl", "user", "add", "--yes", "--password-file", "-", "ann")...)
	publish := h.in("lan", "mosquitto_pub", "-h", hostAddress, "-p", "1883", "-q", "1", "-t", "a", "-m", "1", "--cafile")
	h.refused("TLS error", append(publish, tls+"/edged.crt")...)
	h.await("may not trust", h.podman("logs", s.name)...)
	publish = append(publish, tls+"/ca.crt")
	h.refused("not authorised", publish...)
	publish = append(publish, "-u", "ann", "-P", "a long password")
	h.run(publish...)
	h.run(h.exec(s.name, "edged", "health")...)

	must(t, os.Chown(key, 0, 0)) // as after a renewal by root
	h.refused("sudo chown -R 65532", h.exec(s.name, "edged", "reload")...)
	h.run(publish...)
	must(t, os.Chown(key, 65532, 65532))
	h.run(h.exec(s.name, "edged", "reload")...)
	h.run(publish...)
}

func TestImage_pairsAndMeetsAgainAtNewAddresses(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	first, second := single("first", "first"), single("second", "second")
	h.start(first)
	h.start(second)
	h.awaitReady()
	printed := h.run(h.exec(first.name, "edgectl", "pair")...)
	line := regexp.MustCompile(`edgectl join .*`).FindString(printed)
	h.run(h.exec(second.name, strings.Fields(line)...)...)
	h.awaitReady()
	h.await("", h.exec(first.name, "edgectl", "topic", "create", "readings", "--replication", "2")...)
	h.useNode(second.name)
	h.stop(first.name)
	h.stop(second.name)
	h.start(second)
	h.start(first)
	h.useNode(second.name)
}

func TestImage_backsUpAndRestoresWithoutAShell(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	backup := h.directory("backup", 0)
	s := single("edged", "data", "--volume", backup+":/backup")
	h.start(s)
	h.awaitReady()
	h.run(h.exec(s.name, "edgectl", "topic", "create", "readings")...)
	h.useNode(s.name)
	h.refused("sudo chown -R 65532", h.exec(s.name, "edgectl", "backup", "/backup")...)
	must(t, os.Chown(backup, 65532, 65532))
	h.run(h.exec(s.name, "edgectl", "backup", "/backup")...)
	h.refused("stop it first", h.once(s.options, "restore", "--set-aside", "/backup")...)
	h.stop(s.name)
	for _, volume := range []string{"data", "new"} {
		s = single("edged", volume, "--volume", backup+":/backup:ro")
		h.run(h.once(s.options, "restore", "--set-aside", "/backup")...)
		h.sent = h.sent[:30] // those of the backup
		h.start(s)
		h.useNode(s.name)
		h.stop(s.name)
	}
}
