package embed

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/internal/dev/inputs"
	"edged/internal/dev/testrun"
	"edged/internal/nodeproc"

	paho "github.com/eclipse/paho.mqtt.golang"
)

// resumesWithin lies below the 45 s for which a group waits for a killed member without an instance id.
const resumesWithin = 30 * time.Second

// buildManualsGateway compiles the gateway of the manual, with another address for MQTT, into a folder.
func buildManualsGateway(t *testing.T, dir, addr string) (program string) {
	t.Helper()
	must(t, inputs.Sources("edged/node"))
	page, err := os.ReadFile("../../docs/reference/embed.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "## A gateway")
	_, source, _ := strings.Cut(section, "```go\n")
	source, _, _ = strings.Cut(source, "```")
	source = strings.NewReplacer(":1883", addr, `"data"`, `"`+filepath.Join(dir, "data")+`"`).Replace(source)
	program = filepath.Join(dir, "gateway")
	must(t, os.WriteFile(program+".go", []byte(source), 0o600))
	if out, err := exec.Command("go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return program
}

func resultOf(token paho.Token) error {
	token.Wait()
	return token.Error()
}

// overheat plays the devices of a room that gets too warm, and returns when the room's fan has got its command.
func overheat(t *testing.T, addr, room string) {
	t.Helper()
	device := paho.NewClient(paho.NewClientOptions().AddBroker(addr).SetAutoReconnect(false))
	must(t, nodeproc.Await(resumesWithin, 50*time.Millisecond, func() error { return resultOf(device.Connect()) }))
	defer device.Disconnect(0)
	commands := make(chan string, 3)
	fans := map[string]byte{"home/cellar/fan": 1, "home/" + room + "/fan": 1}
	must(t, resultOf(device.SubscribeMultiple(fans, func(_ paho.Client, m paho.Message) {
		commands <- m.Topic() + " " + string(m.Payload())
	})))
	must(t, resultOf(device.Publish("home/cellar/humidity", 1, false, "80")))
	must(t, resultOf(device.Publish("home/cellar/temperature", 1, false, "12")))
	must(t, resultOf(device.Publish("home/"+room+"/temperature", 1, false, "35")))
	select {
	case got := <-commands:
		if want := "home/" + room + "/fan on"; got != want {
			t.Errorf("the first command is %q, want %q", got, want)
		}
	case <-time.After(resumesWithin):
		t.Fatalf("the fan of the %s has got no command", room)
	}
}

func TestManual_theGatewayCommandsAndResumesAfterAKill(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Light|testrun.Slowed, "it links a program")
	dir := t.TempDir()
	addr := nodeproc.FreePort(nodeproc.Loopback())
	command := nodeproc.Command{Line: []string{buildManualsGateway(t, dir, addr)}, Log: filepath.Join(dir, "log")}
	for _, room := range []string{"kitchen", "attic"} {
		began := time.Now()
		gateway, err := nodeproc.Start(command)
		must(t, err)
		t.Cleanup(gateway.Kill)
		overheat(t, addr, room)
		t.Logf("the fan of the %s has got its command %v after the start", room, time.Since(began))
		gateway.Kill()
	}
}
