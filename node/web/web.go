package web

import (
	"context"
	"edged/node/history/keys"
	"edged/node/retention/keeprule"
	"edged/node/security/lock"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"edged/client"
	"edged/internal/admin"
	"edged/internal/login"
	"edged/internal/network/sameorigin"
	"edged/internal/rights"
	"edged/internal/text/gowords"
	"edged/node/devices"
	"edged/node/health/sitereport"
	"edged/node/health/timeline"
	"edged/node/history/truetime"
	"edged/node/mqtt/roster"
	"edged/node/router"
	"edged/record"
)

// Node is what a Server needs of the node that runs it, beside the router.
type Node interface {
	// Hosts returns the names that this node is known by, beside localhost and every address.
	Hosts() []string
	// PlaceOf returns where the client of a request is.
	PlaceOf(r *http.Request) rights.Place
	// CheckClientWrite returns an error for a topic that only nodes write to.
	CheckClientWrite(topic string) error
	// Flush waits until a topic has the records that were accepted for it without an acknowledgement. It is called
	// before a read, unless that follows the log.
	Flush(ctx context.Context, topic string)
	// LargestBatch returns the max.message.bytes of a topic. A body for that topic may be as large.
	LargestBatch(topic string) int32
	// ListDevices lists the devices as a client sees them.
	ListDevices(ctx context.Context, client admin.Reader, req devices.Request) (devices.Listing, error)
	// ListClients lists the MQTT clients of the cluster as a client with the right to them sees them.
	ListClients(ctx context.Context, client admin.Reader, req roster.Request) (roster.Listing, error)
	// OtherTopics returns the further MQTT log topics in which a client can read messages of a filter.
	OtherTopics(ctx context.Context, client admin.Reader, topic, filter string) []string
	// ChooseDevice changes the owner's choices for a device, and returns when the node has applied the change.
	ChooseDevice(ctx context.Context, change devices.Change) (devices.Chosen, error)
	// Observer describes this node for the timeline of the leaders.
	Observer() timeline.Observer
	// NameNodes puts names in place of the node ids in the text of an error. It must not block.
	NameNodes(text string) string
}

// Config says what a Server serves. Node and Cluster are needed.
type Config struct {
	Node    Node
	Cluster *router.Cluster
	// Desk signs clients in and decides what they may do. nil: there are no users.
	Desk *login.Desk
	// Stamps gives records their timestamps, and notes those of a clock that is not set. nil: time.Now gives them.
	Stamps *truetime.Journal
	// Times, if set, tells which charts were summarised before their timestamps were corrected.
	Times *truetime.Table
	// Origins are other web sites whose pages may use this node, such as https://panel.example. A proxy may bring requests
	// for their host names.
	Origins []string
	// Bytes bounds the memory of bodies, and as much that of answers. Followers bounds the requests of one user at one address
	// that wait for records; others have a seventh more. 0: 8 MiB and 64.
	Bytes     int64
	Followers int
	Logger    *slog.Logger
}

// Server answers HTTP requests. Close ends the streams.
type Server struct {
	cfg      Config
	bodies   *pool
	answers  *pool
	decoding *pool // batches, from their read until their records are counted in answers
	walker   *keys.Walker
	spooling atomic.Bool // a CSV answer has a spool; one at a time bounds their memory
	hubs     hubs
	active   activeRequests
	status   statusCache
	holders  holdersCache
	former   formerNodes
	ctx      context.Context
	cancel   context.CancelFunc
	handler  http.Handler
}

// clusterTimeout bounds how long a read waits for the cluster: to find where it begins, and for each fetch.
const clusterTimeout = 10 * time.Second

// New makes a Server.
func New(cfg Config) (*Server, error) {
	if cfg.Bytes <= 0 {
		cfg.Bytes = 8 << 20
	}
	if cfg.Followers <= 0 {
		cfg.Followers = 64
	}
	if cfg.Desk == nil {
		cfg.Desk = login.New(func() *rights.Policy { return &rights.Policy{} })
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg}
	s.bodies = newPool("the bodies of HTTP requests", cfg.Bytes, smallRequest)
	s.answers = newPool("the answers to HTTP requests", cfg.Bytes, smallRequest)
	s.decoding = newPool("the batches that are read for HTTP requests", cfg.Bytes, 0)
	if cfg.Cluster != nil {
		s.walker = keys.NewWalker(cfg.Cluster.Client)
	}
	s.hubs.all = map[hubKey]*hub{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	mux := http.NewServeMux()
	for _, rt := range s.routes() {
		mux.Handle(rt.pattern, NameUnknownParameters(s.guarded(rt)))
	}
	for _, o := range cfg.Origins {
		if err := http.NewCrossOriginProtection().AddTrustedOrigin(o); err != nil {
			return nil, fmt.Errorf("http-origin: %w", err)
		}
	}
	sites := sameorigin.Policy{Hosts: cfg.Node.Hosts, Origins: cfg.Origins}
	s.handler = sites.Guard(s.allowOrigins(s.SignIn(mux)))
	return s, nil
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// Close ends all streams and waits for the reads behind them.
func (s *Server) Close() {
	s.cancel()
	s.hubs.running.Wait()
}

// hostOf returns the host of host:port.
func hostOf(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		return host
	}
	return hostPort
}

// allowOrigins lets the pages of named sites read the answers.
func (s *Server) allowOrigins(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin := r.Header.Get("Origin"); origin != "" && slices.Contains(s.cfg.Origins, origin) {
			w.Header().Set("Access-Control-Allow-Origin", origin)
			w.Header().Add("Vary", "Origin")
			w.Header().Set("Access-Control-Expose-Headers", exposedHeaders)
			if r.Method == http.MethodOptions {
				w.Header().Set("Access-Control-Allow-Methods", "GET, POST")
				w.Header().Set("Access-Control-Allow-Headers", "Authorization, Content-Encoding, Content-Type, Idempotency-Key, Last-Event-ID")
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

const (
	// statusTimeout bounds one collection of the cluster's state. All requests share its result for statusMaxAge.
	statusTimeout = 5 * time.Second
	statusMaxAge  = time.Second
)

// clusterState is the answer of api/cluster.
type clusterState struct {
	*sitereport.Site
	Node        record.NodeID       `json:"node"` // Node answers, and has noted the events.
	GroupTopics map[string][]string `json:"group_topics,omitempty"`
	Retention   []keeprule.Line     `json:"retention,omitempty"`
	DeadDevices int                 `json:"dead_devices,omitempty"`
	Lock        *lock.Report        `json:"lock,omitempty"`
	// TurnsAway is true if the headline is about a client that was refused.
	TurnsAway bool `json:"turns_away,omitempty"`
	// Refusal is a sentence about a client that is being refused, if the headline is about something else.
	Refusal string `json:"refusal,omitempty"`
	// Pages has the host and the port at which each node serves HTTP.
	Pages map[record.NodeID]string `json:"pages,omitempty"`
}

// statusCache holds the last state of the cluster, or the error of collecting it.
type statusCache struct {
	sync.Mutex
	at    time.Time
	state clusterState
	err   error
}

// get returns the cached state, and collects it again if it is old. Concurrent callers wait for one collection.
func (l *statusCache) get(ctx context.Context, admin client.Admin) (clusterState, error) {
	l.Lock()
	defer l.Unlock()
	if time.Since(l.at) > statusMaxAge {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		var lines sync.WaitGroup
		lines.Go(func() { l.state.Retention = keeprule.Lines(ctx, admin) })
		lines.Go(func() { l.state.Lock, _ = lock.Look(ctx, admin) }) // After an error the page shows no lock.
		lines.Go(func() { l.state.Pages = pagesOf(ctx, admin) })
		l.state.Site, l.err = sitereport.Look(ctx, admin)
		lines.Wait()
		l.at = time.Now()
	}
	return l.state, l.err
}

// pagesOf returns clusterState.Pages, or nil after an error.
func pagesOf(ctx context.Context, admin client.Admin) map[record.NodeID]string {
	md, err := admin.Metadata(ctx, []string{})
	if err != nil {
		return nil
	}
	pages := map[record.NodeID]string{}
	for _, n := range md.Nodes {
		pages[n.ID] = n.HTTP
	}
	return pages
}

func (s *Server) cluster(w http.ResponseWriter, r *http.Request) {
	seen, err := s.status.get(s.ctx, s.cfg.Cluster.Admin())
	if err != nil {
		s.fail(w, "", err)
		return
	}
	reader := s.ReaderOf(r)
	seen.Site = seen.LookAs(r.Context(), s.cfg.Cluster.Admin(), reader).ForPeople()
	seen.Retention = keeprule.ShownTo(reader, seen.Retention)
	seen.Node = s.cfg.Node.Observer().Node
	seen.GroupTopics = seen.TopicsByGroup()
	s.addDeadDevices(r, &seen)
	s.putWorstFirst(r, &seen)
	answer(w, http.StatusOK, seen)
}

// topicInfo is one topic, for programs.
type topicInfo struct {
	Name       string            `json:"name"`
	Partitions int               `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"`
}

func (s *Server) topics(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), clusterTimeout)
	defer cancel()
	md, err := s.cfg.Cluster.Metadata(ctx, nil)
	if err != nil {
		s.fail(w, "", err)
		return
	}
	names := make([]string, 0, len(md.Topics))
	for _, t := range md.Topics {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	answer(w, http.StatusOK, s.visible(r, names))
}

func (s *Server) topic(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), clusterTimeout)
	defer cancel()
	t, err := s.cfg.Cluster.Admin().Topic(ctx, r.PathValue("topic"))
	if err != nil {
		s.fail(w, r.PathValue("topic"), err)
		return
	}
	answer(w, http.StatusOK, topicInfo{t.Name, len(t.Partitions), t.Configs})
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(true)
	_ = enc.Encode(body) // a client that has left needs none
}

// errorBody is the body of an answer that is an error.
type errorBody struct {
	Code  int    `json:"error_code"`
	Error string `json:"message"`
}

func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	answer(w, status, errorBody{status, fmt.Sprintf(format, args...)})
}

// fail answers with an error after which nothing was written.
func (s *Server) fail(w http.ResponseWriter, topic string, err error) {
	status := statusOf(err)
	if status == http.StatusGatewayTimeout {
		status = http.StatusServiceUnavailable
	}
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	if errors.Is(err, record.ErrUnknownTopic) {
		text := fmt.Sprintf("topic %q does not exist; create it with: edgectl topic create %[1]s", topic)
		if s.cfg.Desk.Policy().Closed() { // one text for a missing and a hidden topic
			text += ". If it exists, this user needs a rule for it: " + ruleFor(topic)
		}
		refuse(w, status, "%s", text)
		return
	}
	refuse(w, status, "%s", s.errorText(err))
}

// errorText returns the text of an error as the page shows it.
func (s *Server) errorText(err error) string {
	// The usual words of this error are for a new node, but a member that has restarted in an outage returns it too.
	const behind = "the node has not caught up with a majority of its cluster; retry"
	text := strings.ReplaceAll(err.Error(), record.ErrNotReady.Message, behind)
	return s.cfg.Node.NameNodes(gowords.Replace(text))
}

// statusOf returns the status of an error. 503 means that nothing was written, 504 that it may have been.
func statusOf(err error) int {
	if e, ok := errors.AsType[statusError](err); ok {
		return e.status
	}
	var lost *client.ConnError
	switch {
	case errors.Is(err, record.ErrTimeout), errors.Is(err, record.ErrInterrupted): // whatever else it says
		return http.StatusGatewayTimeout
	case errors.Is(err, record.ErrUnknownTopic), errors.Is(err, record.ErrUnknownPartition), errors.Is(err, record.ErrUnknownGroup):
		return http.StatusNotFound
	case errors.Is(err, record.ErrNotSignedIn):
		return http.StatusUnauthorized
	case errors.Is(err, record.ErrForbidden):
		return http.StatusForbidden
	case errors.Is(err, record.ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, record.ErrInvalidTopic), errors.Is(err, record.ErrInvalidRequest),
		errors.Is(err, record.ErrInvalidTimestamp), errors.Is(err, record.ErrInvalidGroup):
		return http.StatusBadRequest
	case errors.Is(err, record.ErrGroupNotEmpty), errors.Is(err, record.ErrRefused):
		return http.StatusConflict
	case errors.Is(err, record.ErrOffsetOutOfRange):
		return http.StatusGone
	case record.Retriable(err), errors.Is(err, record.ErrLimit), errors.As(err, &lost),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, client.ErrClosed),
		errors.Is(err, record.ErrUnknownTopicID),
		errors.Is(err, record.ErrUnknownProducer): // a topic that was created again
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// query holds the parameters of a request, and the error of the first invalid one.
type query struct {
	url.Values
	err error
}

func (q *query) invalid(name, want string) {
	if q.err == nil {
		q.err = fmt.Errorf("%s is %.80q; it is %s", name, q.Get(name), want)
	}
}
