//go:build linux

package interop

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// fillHomeAssistantForm returns the values of the recipe's form by their labels, and gives the driver the login.
func (r *recipeRun) fillHomeAssistantForm() map[string]string {
	form := map[string]string{}
	for line := range strings.Lines(r.block("text")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		form[name] = value
	}
	r.j.login = []string{"LOGIN_USER=" + form["Username"], "LOGIN_PASSWORD=" + form["Password"]}
	return form
}

func playHomeAssistant(r *recipeRun) string {
	r.j.version = r.j.ask(r.t)
	form := r.fillHomeAssistantForm()
	for topic, payload := range (&house{devices: 1, sensors: 1}).discovery() {
		r.publish(topic, payload, true)
	}
	settings := filepath.Dir(r.file("configuration.yaml", r.block("yaml")))
	start := func() *program { return r.j.run(r.t, "run", form["Broker"], form["Port"], settings) }

	r.killDevice("pump", "tele/pump/LWT")
	ha := start()
	r.worksSensorAndSwitch(ha, "21", "on")
	r.awaitPhone(ha, 1, "Dead: pump")
	r.killDevice("fan", "tele/fan/LWT")
	r.awaitPhone(ha, 2, "Dead: pump|Dead: fan")

	// The alarm comes again after the restart, and then without the pump. Neither message is news.
	r.restart()
	r.publish("tele/pump/LWT", "Online", true)
	r.chooses("pump", "--auto-alarm")
	r.worksSensorAndSwitch(ha, "22", "off")
	r.awaitPhone(ha, 1, "Dead: pump|Dead: fan")

	ha.finish()
	impatient := r.block("yaml", "{minutes: 5}", "{seconds: 10}")
	if err := os.WriteFile(filepath.Join(settings, "configuration.yaml"), []byte(impatient), 0o600); err != nil {
		r.t.Fatal(err)
	}
	ha = start()
	r.awaitPhone(ha, 1, "")

	r.n.kill()
	r.await("the phone says that edged is down", func() error {
		return ha.answers("phone", func(said string) bool { return strings.Contains(said, "edged is down") })
	})
	r.start()
	return "discovers a sensor, works a switch, and notifies once of each dead device and of a node that is down"
}

func (r *recipeRun) worksSensorAndSwitch(ha *program, value, position string) {
	r.t.Helper()
	r.publish("zigbee2mqtt/device0", `{"value":`+value+`}`, true)
	r.await("the sensor shows "+value, func() error {
		return ha.answers("count", func(said string) bool { return strings.HasSuffix(said, " "+value+"=1") })
	})
	r.tell(ha, "turn_"+position+" switch.pump")
	r.shows("zigbee2mqtt/pump/set", `"`+strings.ToUpper(position)+`"`)
}

// awaitPhone waits until Home Assistant's automation has run and its sensor counts some dead devices. Then it checks
// all notifications since the start of Home Assistant.
func (r *recipeRun) awaitPhone(ha *program, dead int, want string) {
	r.t.Helper()
	ha.mu.Lock()
	ha.said = nil
	ha.mu.Unlock()
	answer := regexp.MustCompile(fmt.Sprintf(`^phone [1-9]\d* %d (.*)$`, dead))
	var match []string
	r.await(fmt.Sprintf("Home Assistant counts %d dead devices", dead), func() error {
		return ha.answers("phone", func(said string) bool {
			match = answer.FindStringSubmatch(said)
			return match != nil
		})
	})
	if got := match[1]; got != want {
		r.t.Fatalf("the phone has %q, want %q", got, want)
	}
}

// chooses runs "edgectl devices set".
func (r *recipeRun) chooses(id string, flags ...string) {
	r.t.Helper()
	r.await("a choice for "+id, func() error {
		_, err := r.edgectl("", append([]string{"devices", "set", id}, flags...)...)
		return err
	})
}

// killDevice connects a device with a will on a topic, and drops the connection. A first absence is no death, so the
// owner then expects a message each second.
func (r *recipeRun) killDevice(id, topic string) {
	r.t.Helper()
	defer r.chooses(id, "--expect", "1s")
	eventually(r.t, "a device with the will "+topic, func() error {
		nc, err := net.Dial("tcp", r.n.mqtt)
		if err != nil {
			return err
		}
		defer func() { _ = nc.Close() }()
		options := paho.NewClientOptions().AddBroker("tcp://" + r.n.mqtt).SetAutoReconnect(false)
		options.SetUsername(admin).SetPassword(recipePassword).SetWill(topic, "Offline", 1, true)
		options.SetCustomOpenConnectionFn(func(*url.URL, paho.ClientOptions) (net.Conn, error) { return nc, nil })
		cl := paho.NewClient(options)
		if err := finished(cl.Connect()); err != nil {
			return err
		}
		return finished(cl.Publish(topic, 1, true, "Online"))
	})
}

func withZigbee2MQTT(t *testing.T, j *testedClient) {
	if _, err := exec.LookPath("npm"); err != nil {
		apt(t, "nodejs", "npm")
	}
	j.dir = installed(t, j.name, func(dir string) error { return npmInstall(t, dir) })
	j.argv = []string{nodeJS(j.dir), "driver.cjs"}
	j.version = j.ask(t)
}

// npmInstall skips the test if the packages cannot be installed.
func npmInstall(t *testing.T, dir string, packages ...string) error {
	args := append([]string{"install", "--no-package-lock", "--no-audit", "--no-fund", "--ignore-scripts"}, packages...)
	if err := run(dir, "npm", args...); err != nil {
		t.Skipf("it cannot be installed here: %v", err)
	}
	return nil
}

// playZigbee2MQTT runs the whole program on a mock adapter, which has one thermometer.
func playZigbee2MQTT(r *recipeRun) string {
	const device = "0x00124b0000000002"
	settings := r.file("configuration.yaml", r.block("yaml")+"version: 5\nserial: {port: /dev/null, adapter: zstack}\n")
	z := r.j.run(r.t, "run", filepath.Dir(settings))
	r.shows("homeassistant/sensor/"+device+"/temperature/config", "zigbee2mqtt/"+device)
	for i, value := range []string{"21.5", "22.5"} {
		if i > 0 {
			r.restart()
		}
		r.await("a report of "+value+" arrives", func() error { // it drops reports while it is not connected
			r.tell(z, value)
			return r.has("zigbee2mqtt/"+device, `"temperature":`+value)
		})
		id := fmt.Sprintf(`"transaction":"t%d"`, i)
		r.await("a request is answered", func() error {
			r.publish("zigbee2mqtt/bridge/request/health_check", "{"+id+"}", false)
			return r.has("zigbee2mqtt/bridge/response/health_check", id)
		})
		r.shows("zigbee2mqtt/bridge/state", "online")
	}
	if err := z.cmd.Process.Kill(); err != nil {
		r.t.Fatal(err)
	}
	r.shows("zigbee2mqtt/bridge/state", "offline")
	return "with a mock adapter: discovery, reports, requests and its will, also after its node was killed"
}

// Only the plugins in use are built: all of Telegraf takes minutes more.
const (
	telegrafVersion = "1.37.2"
	telegrafTags    = "custom,inputs.modbus,inputs.opcua,inputs.mqtt_consumer,outputs.mqtt,parsers.value,serializers.influx,serializers.json"
)

var builtTelegraf = sync.OnceValues(func() (string, error) {
	dir, err := cache()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, fmt.Sprintf("telegraf-%.6x", sha256.Sum256([]byte(telegrafVersion+telegrafTags))))
	program := filepath.Join(dir, "telegraf")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	cmd := exec.Command("go", "install", "-trimpath", "-tags", telegrafTags, "github.com/influxdata/telegraf/cmd/telegraf@v"+telegrafVersion)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=", "GOBIN="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, tail(string(out)))
	}
	return program, nil
})

func withTelegraf(t *testing.T, j *testedClient) {
	program, err := builtTelegraf()
	if err != nil {
		t.Skipf("Telegraf cannot be built here: %v", err)
	}
	j.version, j.argv = telegrafVersion, []string{program}
}

func playTelegraf(r *recipeRun) string {
	servers := &testedClient{name: "plant"}
	inPython(r.t, servers)
	modbus, opcua := freePort(r.t, "127.0.0.1"), freePort(r.t, "127.0.0.1")
	plant := servers.run(r.t, "run", portOf(modbus), portOf(opcua))
	measure := func(value string) {
		r.await("the servers have "+value, func() error { return plant.answers(value, func(said string) bool { return said == "has "+value }) })
	}
	arrives := func(value string) {
		r.shows("telegraf/boiler", `"temperature":`+value)
		r.shows("telegraf/press", `"pressure":`+value)
	}
	measure("21.5")
	const faster = "[agent]\ninterval = '1s'\nflush_interval = '1s'\n"
	settings := r.file("telegraf.conf", faster+r.block("toml", "boiler.local:502", modbus, "press.local:4840", opcua))
	serve(r.t, "", nil, r.j.argv[0], "--config", settings)
	arrives("21.5")
	r.restart()
	measure("22.5")
	arrives("22.5")
	return "values of a Modbus and an OPC UA server arrive, also after its node was killed"
}

func withNodeRED(t *testing.T, j *testedClient) {
	if _, err := exec.LookPath("npm"); err != nil {
		apt(t, "nodejs", "npm")
	}
	j.version = "4.1.18"
	j.dir = installed(t, j.name, func(dir string) error { return npmInstall(t, dir, "node-red@"+j.version) })
	j.argv = []string{"node", "node_modules/node-red/red.js", "--settings", filepath.Join(j.dir, "settings.js"), "--userDir"}
}

func playNodeRED(r *recipeRun) string {
	addr, home := freePort(r.t, "127.0.0.1"), r.t.TempDir()
	start := func() (kill func()) {
		return serve(r.t, r.j.dir, []string{"UI_PORT=" + portOf(addr)}, append(r.j.argv, home)...)
	}
	r.killDevice("plant/pump", "plant/pump/status")
	kill := start()
	r.await("the flow is deployed", func() error { return callJSON(http.MethodPost, "http://"+addr+"/flows", []byte(r.block("json")), nil) })
	r.await("a message passes", func() error { // until it has subscribed
		r.publish("plant/temp", "21.5", false)
		return r.has("display/temp", `"21.5"`)
	})
	r.shows("display/dead", `"names":["plant/pump"]`)
	// No publish of Node-RED may be in flight at the kill: while it repeats one, it drops the output of its flows.
	r.publish("plant/temp", "22.0", false)
	r.shows("display/temp", `"22.0"`)

	r.restart()
	login := scram.Auth{User: admin, Pass: recipePassword}.AsSha256Mechanism()
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.n.addr.Kafka), kgo.SASL(login), kgo.RecordDeliveryTimeout(waitTimeout))
	if err != nil {
		r.t.Fatal(err)
	}
	defer cl.Close()
	record := &kgo.Record{Topic: "mqtt", Key: []byte("plant/temp"), Value: []byte("22.5")}
	if err := cl.ProduceSync(r.t.Context(), record).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
	r.shows("display/temp", `"22.5"`)

	kill()
	r.publish("plant/temp", "23.5", false)
	start()
	r.shows("display/temp", `"23.5"`)
	return "the alarm, messages and records of Kafka pass, also those that came while it or its node was down"
}
