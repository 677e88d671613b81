package metrics

import (
	"net/http"
	"sync/atomic"
	"time"

	"edged/internal/admin"
	"edged/internal/audit"
	"edged/internal/finding"
	"edged/internal/limits"
	"edged/internal/progress"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/metadata"
	"edged/node/mqtt"
	"edged/node/retention"
	"edged/node/security/trust"
	"edged/node/serve"
	"edged/node/upstream"
	"edged/record"
	"edged/storage"
	"edged/transport"
	"edged/transport/kafka"
	"edged/transport/wire"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Node has the figures that only the node itself knows.
type Node interface {
	TopicFigures
	// Ready reports whether clients should use the node.
	Ready() bool
	// Outdated reports whether the node cannot read what newer nodes have written.
	Outdated() bool
	// PausingLinks returns the number of links to other nodes that have recurring delays.
	PausingLinks() int
	// CPUWait returns how long the work of the process has lately waited for a core, on average.
	CPUWait() time.Duration
	// Findings returns the node's own findings. Findings asks no other node, but may wait for the disk.
	Findings() []finding.Finding
	// Status returns the status of the cluster from the node's own view, or an error if the node has no such view.
	Status() (wire.Status, error)
	Damage() Damage
	Bridges() []Bridge
	// ArrivedUpstream returns the offset before which a partition is forwarded.
	ArrivedUpstream(t *metadata.Topic, number int) record.Offset
}

// Sources holds the parts of a node that the metrics read. Only Upstream may be nil.
type Sources struct {
	Node      Node
	Version   string
	Started   time.Time
	View      *cluster.View
	Store     *storage.Store
	Syncs     Syncs
	Board     *board.Board
	Retention *retention.Manager
	Progress  *progress.Monitor
	Audit     *audit.Trail
	Trust     *trust.Trust
	Serve     *serve.Server
	Native    *transport.Server // accepts on the native port
	Wire      *wire.Server
	Kafka     *kafka.Server
	MQTT      *mqtt.Server
	Upstream  *upstream.Forwarder
	SetAside  func() int64 // records that can never be forwarded
	BackupAge func() int64 // in seconds

	BackupInTrouble func() bool
	SharedInTrouble func() bool
	DeadDevices     func() int
	LimitUses       func() []limits.Use
}

// Metrics holds the metrics of a node. Registry lacks those that name topics, which depend on the client. Metrics is
// safe for concurrent use.
type Metrics struct {
	Registry *prometheus.Registry

	src           Sources
	leaderChanges prometheus.Counter
	crashedAt     atomic.Int64 // in seconds since 1970
}

// New registers all metrics in a registry of their own.
func New(src Sources) *Metrics {
	m := &Metrics{Registry: prometheus.NewRegistry(), src: src}
	m.leaderChanges = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "edged_leader_changes_total", Help: "Changes of leader or epoch in groups with a replica here.",
	})
	m.Registry.MustRegister(m.leaderChanges)
	m.registerHealth()
	m.registerReplicas()
	m.registerLostLeaders()
	m.registerStalls()
	m.registerLosses()
	m.registerProcess()
	m.registerTrust()
	m.registerAudit()
	m.registerStorage()
	m.registerDisk()
	m.registerDamage()
	m.registerClients()
	m.registerKafka()
	m.registerMQTT()
	m.registerUpstream()
	m.registerBridges()
	m.counter("edged_upstream_set_aside_records_total", "Records that can never be forwarded, and were stored in topic __set_aside.",
		func() float64 { return float64(m.src.SetAside()) })
	m.gauge("edged_devices_dead", "MQTT devices of the cluster that are dead.", func() float64 { return float64(m.src.DeadDevices()) })
	return m
}

// Handler serves the metrics in Prometheus' format. readerOf returns which names of topics a client may see.
func (m *Metrics) Handler(readerOf func(*http.Request) admin.Reader) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		promhttp.HandlerFor(m.RegistryFor(readerOf(r)), promhttp.HandlerOpts{}).ServeHTTP(w, r)
	})
}

// RegistryFor returns all metrics, with the names of topics that a reader may see.
func (m *Metrics) RegistryFor(reader admin.Reader) *prometheus.Registry {
	all := prometheus.NewRegistry()
	all.MustRegister(m.Registry, topicCollector{shownFigures{m.src.Node, reader}})
	return all
}

// LeaderChanged counts a change of leader or epoch. It does not block.
func (m *Metrics) LeaderChanged() { m.leaderChanges.Inc() }

func (m *Metrics) gauge(name, help string, value func() float64) {
	m.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

func (m *Metrics) counter(name, help string, value func() float64) {
	m.Registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value))
}

// flag registers a gauge that is 1 or 0.
func (m *Metrics) flag(name, help string, set func() bool) {
	m.gauge(name, help, func() float64 {
		if set() {
			return 1
		}
		return 0
	})
}
