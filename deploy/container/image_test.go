package container

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func long(t *testing.T) {
	if testing.Short() {
		t.Skip("not in a short run")
	}
}

func TestCompose_oneNodeServesThroughOtherPortsAndKeepsItsData(t *testing.T) {
	h := newHost(t, "") // podman chooses the platform
	s := composed(t, "compose.yaml", map[string]string{"KAFKA_PORT": "19092"})[0]
	h.start(s)
	h.publish(s.name)
	h.awaitReady()
	h.run(h.exec(s.name, s.health...)...)
	h.await("3 quarters of the control group's 256 MiB", h.podman("logs", s.name)...)
	if user := h.run(h.podman("top", s.name, "pid", "huser")...); !slices.Equal(strings.Fields(user)[2:], []string{"1", "65532"}) {
		t.Errorf("the node runs as %s", user)
	}
	h.run(h.exec(s.name, "edgectl", "topic", "create", "readings", "--partitions", "6")...)
	h.useKafka("host", "localhost:19092")
	h.useKafka("host", h.running[s.name].address+":9092") // as another container
	h.stop(s.name)

	h.start(composed(t, "compose.yaml", map[string]string{"KAFKA_PORT": "19092", "HOST_ADDRESS": hostAddress})[0])
	h.publish(s.name)
	h.awaitReady()
	h.useKafka("lan", hostAddress+":19092")
	h.usePageAndMQTT("localhost")
}

func TestImage_runsAsAnyUserWithOnePublishedPort(t *testing.T) {
	h := newHost(t, runtime.GOARCH)
	h.start(service{name: "any", ports: map[string]int{"19092": 9092}, options: []string{
		"--user", "4711", "--env", "EDGED_KAFKA_ADVERTISE=localhost:19092", "--env", "TZ=Asia/Kolkata",
	}})
	h.publish("any")
	h.awaitReady()
	h.await("+05:30", h.podman("logs", "any")...)
	h.run(h.exec("any", "edgectl", "topic", "create", "readings")...)
	h.useKafka("host", "localhost:19092")
	h.run(h.podman("cp", "any:/etc/ssl/certs/ca-certificates.crt", h.dir)...)
	roots, err := os.ReadFile(filepath.Join(h.dir, "ca-certificates.crt"))
	if n := bytes.Count(roots, []byte("BEGIN CERTIFICATE")); n < 50 {
		t.Errorf("the image has %d root certificates: %v", n, err)
	}
}

func TestImage_saysWhoMustOwnAMountedDirectory(t *testing.T) {
	h, dir := newHost(t, runtime.GOARCH), t.TempDir()
	must(t, os.Chmod(dir, 0o755))
	mount := []string{"--volume", dir + ":/var/lib/edged"}
	out, err := h.try("", h.podmanRun(append(mount, "--network", "none", image)...)...)
	if err == nil || !strings.Contains(out, "sudo chown -R 65532:65532") {
		t.Fatalf("%v: %s", err, out)
	}
	t.Log(out)
	must(t, os.Chown(dir, 65532, 65532))
	h.start(service{name: "mounted", options: mount})
	h.awaitReady()
}

// A machine has the memory controller in one version of control groups only, so this container gets the file of version 2.
func TestImage_readsTheLimitOfControlGroupsV2(t *testing.T) {
	long(t)
	h, dir := newHost(t, runtime.GOARCH), t.TempDir()
	if own, err := os.ReadFile("/proc/self/cgroup"); err != nil || !bytes.Contains(own, []byte("0::")) {
		t.Skip("NOT checked: this kernel has no control groups v2")
	}
	must(t, os.Chmod(dir, 0o755))
	must(t, os.WriteFile(filepath.Join(dir, "memory.max"), []byte("134217728\n"), 0o644))
	h.start(service{name: "v2", options: []string{"--volume", dir + ":/sys/fs/cgroup:ro"}})
	h.await("3 quarters of the control group's 128 MiB", h.podman("logs", "v2")...)
}

func TestImage_staysWithinItsMemoryUnderLoad(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	h.start(service{name: "small", options: []string{"--memory", "96m", "--memory-swap", "96m"}})
	h.awaitReady()
	h.run(h.exec("small", "edgectl", "topic", "create", "readings", "--partitions", "6")...)
	kcat := h.in("host", "kcat", "-b", h.running["small"].address+":9092", "-t", "readings")
	const records = 30_000 // three times the limit
	h.feed(strings.Repeat(strings.Repeat("x", 10_000)+"\n", records), append(kcat, "-P")...)
	if got := len(h.run(append(kcat, "-C", "-e", "-q", "-f", ".")...)); got != records {
		t.Errorf("%d records were read", got)
	}
	h.stop("small")
}

func TestImage_runsOnARM(t *testing.T) {
	for platform, qemu := range map[string][]string{
		"armv6": {"qemu-arm-static", "arm1176"}, "armv7": {"qemu-arm-static", "cortex-a7"}, "arm64": {"qemu-aarch64-static", "cortex-a53"},
	} {
		t.Run(platform, func(t *testing.T) {
			emulator, err := exec.LookPath(qemu[0])
			if err != nil || !strings.Contains(os.Getenv("IMAGE_PLATFORMS"), platform) {
				t.Skipf("NOT checked: this needs %s, and %s in IMAGE_PLATFORMS", qemu[0], platform)
			}
			h := newHost(t, platform)
			h.start(service{name: "arm", options: []string{"--volume", emulator + ":/qemu:ro", "--entrypoint", "/qemu"}},
				"-cpu", qemu[1], "/usr/bin/edged")
			h.awaitReady()
			h.run(h.exec("arm", "/qemu", "-cpu", qemu[1], "/usr/bin/edgectl", "topic", "create", "readings")...)
			h.useKafka("host", h.running["arm"].address+":9092")
			h.stop("arm")
		})
	}
}

// k3s imports with containerd's ctr.
func TestImage_isImportedByContainerd(t *testing.T) {
	long(t)
	file := archive(t, "", "containerd", "ctr")
	h := emptyHost(t)
	h.need("mounts", "", "unshare", "--mount", "mount", "--bind", h.dir, h.dir)
	socket, settings := filepath.Join(h.dir, "s"), filepath.Join(h.dir, "config.toml")
	must(t, os.WriteFile(settings, []byte("version = 2\ndisabled_plugins = ['io.containerd.grpc.v1.cri', 'io.containerd.internal.v1.opt']\n"), 0o600))
	daemon := exec.Command("containerd", "--config", settings, "--root", h.dir+"/root", "--state", h.dir+"/state", "--address", socket)
	must(t, daemon.Start())
	defer func() { _ = daemon.Process.Kill(); _ = daemon.Wait() }()
	h.await("Server", "ctr", "--address", socket, "version")
	h.run("ctr", "--address", socket, "images", "import", "--snapshotter", "native", file)
	h.await(image, "ctr", "--address", socket, "images", "check", "--quiet", "--snapshotter", "native")
}

func TestCompose_threeNodesServeThroughOnePort(t *testing.T) {
	long(t)
	h := newHost(t, runtime.GOARCH)
	all := composed(t, "compose-three.yaml", map[string]string{"HOST_ADDRESS": hostAddress})
	h.start(all[0])
	h.await("ok", h.exec(all[0].name, all[0].health...)...)
	if out, err := h.try("", h.probe(all[0].name, "/readyz")...); err == nil {
		t.Fatalf("the first node is ready without the others: %s", out)
	}
	h.start(all[1])
	h.start(all[2])
	h.awaitReady()
	h.run(h.exec(all[0].name, "edgectl", "topic", "create", "readings", "--partitions", "6", "--replication", "3")...)
	h.publish(all[0].name)
	h.useKafka("lan", hostAddress+":9092")
	h.usePageAndMQTT("edged1")
	for _, s := range all { // docker compose down, and up
		h.stop(s.name)
	}
	for _, s := range all {
		h.start(s)
	}
	h.awaitReady()
	h.publish(all[0].name, all[1].name, all[2].name)
	h.useKafka("lan", hostAddress+":9094")
}

// The test acts as the controller and the kubelet: only ready pods get connections, and the next pod stops when all are
// ready. It leaves out minReadySeconds, which makes the restart harder.
func TestStatefulSet_formsAndRestartsPodByPod(t *testing.T) {
	long(t)
	h, m := newHost(t, runtime.GOARCH), readManifest(t)
	h.alias = m.nodes.Name
	var pods []service
	var names []string
	for i := range int(*m.set.Spec.Replicas) {
		pods = append(pods, m.pod(t, i))
		names = append(names, pods[i].name)
		h.start(pods[i])
		h.await("ok", h.probe(names[i], m.set.Spec.Template.Spec.Containers[0].StartupProbe.HTTPGet.Path)...)
	}
	h.awaitReady()
	h.publish(names...)
	h.run(h.exec(names[0], "edgectl", "topic", "create", "readings", "--partitions", "6", "--replication", "3")...)
	h.useKafka("lan", hostAddress+":9092")
	h.usePageAndMQTT(m.public.Name)
	for i, pod := range slices.Backward(pods) {
		h.publish(slices.Delete(slices.Clone(names), i, i+1)...)
		h.stop(pod.name)
		h.useKafka("lan", hostAddress+":9092")
		h.start(pod)
		h.awaitReady()
	}
	h.publish(names...)
	h.useKafka("lan", hostAddress+":9092")
}
