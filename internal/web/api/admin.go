// Package api is what the server says about itself over HTTP: whether it
// lives and is ready, metrics, and its own API under /v1/.
package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/web/console"
	"github.com/polylog-mq/polylog/internal/web/metrics"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

// New returns the handler for http.listen. It answers from the first moment,
// also while the server recovers. A page that a browser got from elsewhere
// changes nothing, even where the browser knows a password.
func New(s *server.Server) http.Handler {
	mux := http.NewServeMux()
	for pattern, h := range pages(s) {
		if pattern != first {
			mux.Handle(pattern, h)
		}
	}
	d := definitions{s}
	for pattern, h := range d.routes() {
		guarded := d.guard(h)
		if pattern == clusterRoute {
			guarded = d.whileStarting(guarded)
		}
		mux.Handle(pattern, guarded)
	}
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusNotFound, apitypes.Failure{Error: fmt.Sprintf("there is no %s %s", r.Method, r.URL.Path)})
	})
	api, people := rabbitapi.New(s), console.New(s)
	mux.Handle("/", people)
	mux.HandleFunc(first, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Accept"), "text/") { // a browser
			people.ServeHTTP(w, r)
			return
		}
		index(w, r)
	})
	return audited(s.Audit(), http.NewCrossOriginProtection().Handler(plain(current(s, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/api/") { // mux would redirect what has a // in it: an exchange without a name
			api.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})))))
}

// first is the page that browsers show as the console, and other clients as a list of what
// there is.
const first = "GET /{$}"

// pages are what says how the server is, by pattern.
func pages(s *server.Server) map[string]http.Handler {
	watched := func(h http.Handler) http.Handler { return watched(s, h) }
	meter := new(ops.Meter)
	all := map[string]http.Handler{
		first:         http.HandlerFunc(index),
		"GET /livez":  http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { verdict(w, alive(s)) }),
		"GET /readyz": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { verdict(w, ready(s)) }),
		"GET /v1/node": watched(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			writeJSON(w, http.StatusOK, describe(s))
		})),
		"GET /v1/health": watched(health(s, meter, http.StatusOK)),
		"GET /healthz":   watched(health(s, meter, http.StatusServiceUnavailable)),
	}
	for pattern, h := range metrics.Pages(s, meter) {
		all[pattern] = watched(h)
	}
	return all
}

// monitors are the tags of users who may see how the server is.
var monitors = []string{"monitoring", access.AdministratorTag}

// watched lets in who comes from this machine, or has shown a certificate, and else users
// with one of the tags of monitors.
func watched(s *server.Server, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		certified := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
		if !certified && !s.Trusts(listen.Peer(r.RemoteAddr)) {
			if err := mayWatch(s, r); err != nil {
				w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
				fail(w, err)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// mayWatch returns why a request is not answered, nil if it is.
func mayWatch(s *server.Server, r *http.Request) error {
	if err := s.Await(r.Context()); err != nil {
		return statusError{http.StatusServiceUnavailable, err}
	}
	who, err := s.Identify(r)
	if err != nil || who.Name == "" {
		return statusError{http.StatusUnauthorized, cmp.Or(err, errors.New("clients on other machines need a name and password, or a token"))}
	}
	if u := s.Broker().Metadata.User(who.Name); u == nil || !slices.ContainsFunc(monitors, u.HasTag) {
		return statusError{http.StatusForbidden, fmt.Errorf("user '%s' has neither the tag monitoring nor administrator", who.Name)}
	}
	return nil
}

// plain has browsers take the answers for what they are: data, which runs nothing
// and stands in nobody's frame.
func plain(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.ServeHTTP(w, r)
	})
}

// alive says why the process should be restarted, "" if it need not be.
func alive(s *server.Server) string {
	if s.State() == server.Failed {
		return "the server has failed: its log says why"
	}
	return ""
}

// ready says why clients should not be sent here, "" if they should.
func ready(s *server.Server) string {
	if state := s.State(); state != server.Serving {
		return "the server is " + state.String()
	}
	if s.Broker().Metadata.CutOff() {
		return "the node has no contact with a majority of its cluster"
	}
	// A limit of one byte is 0%: the operator has blocked publishers, and consumers must get in.
	if m := s.Broker().Health().Memory; m.Low && m.Limit > 1 {
		return "the server is low on memory and refuses messages: see memory.refuse-above"
	}
	status := s.Members().Status()
	return status.Lag(s.Broker().NodeID())
}

// verdict answers a probe.
func verdict(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if why != "" {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintln(w, why)
		return
	}
	fmt.Fprintln(w, "ok")
}

// node is the answer to GET /v1/node.
type node struct {
	Version   string    `json:"version"`
	State     string    `json:"state"`
	Started   time.Time `json:"started"`
	Cluster   string    `json:"cluster,omitempty"`
	Node      uint64    `json:"node,omitempty"`
	Listeners listeners `json:"listeners"`
	Disk      *disk     `json:"disk,omitempty"`
	Memory    *memory   `json:"memory,omitempty"`
}

type listeners struct {
	Kafka    string `json:"kafka,omitempty"`
	AMQP     string `json:"amqp,omitempty"`
	HTTP     string `json:"http,omitempty"`
	KafkaTLS string `json:"kafkaTLS,omitempty"`
	AMQPTLS  string `json:"amqpTLS,omitempty"`
	HTTPTLS  string `json:"httpTLS,omitempty"`
	AWS      string `json:"aws,omitempty"`
	AWSTLS   string `json:"awsTLS,omitempty"`
	Redis    string `json:"redis,omitempty"`
	RedisTLS string `json:"redisTLS,omitempty"`
}

type disk struct {
	State string `json:"state"` // ok, warn, full, dead
	Free  uint64 `json:"freeBytes"`
	Total uint64 `json:"totalBytes"`
}

type memory struct {
	State string `json:"state"` // ok, low
	Used  uint64 `json:"usedBytes"`
	Limit uint64 `json:"limitBytes,omitempty"`
	Cache uint64 `json:"cacheBytes"` // not in usedBytes
	// The two halves of the memory budget.
	Requests budgetUsage `json:"requests"`
	Answers  budgetUsage `json:"answers"`
}

type budgetUsage struct {
	Limit       int64 `json:"budgetBytes"`
	Reserved    int64 `json:"reservedBytes"`
	Waiting     int   `json:"waiting"`
	Disconnects int64 `json:"disconnects"`
}

func describeUsage(u budget.Usage) budgetUsage {
	return budgetUsage{u.Limit, u.Reserved, u.Waiting, u.Disconnects}
}

func describe(s *server.Server) node {
	n := node{
		Version: s.Version(), State: s.State().String(), Started: s.Started().UTC(),
		Listeners: listeners{
			s.KafkaAddress(), s.AMQPAddress(), s.HTTPAddress(), s.Address("kafka", true), s.Address("amqp", true), s.Address("http", true),
			s.Address("aws", false), s.Address("aws", true), s.Address("redis", false), s.Address("redis", true),
		},
	}
	b := s.Broker()
	if b == nil {
		return n
	}
	n.Cluster, n.Node = uuid.UUID(b.ClusterID()).String(), uint64(b.NodeID())
	h := b.Health()
	n.Disk = &disk{diskStates[h.State], h.Free, h.Total}
	requests, answers := s.Budget().Usage()
	n.Memory = &memory{"ok", h.Memory.Used, h.Memory.Limit, h.Memory.Cache, describeUsage(requests), describeUsage(answers)}
	if h.Memory.Low {
		n.Memory.State = "low"
	}
	return n
}

var diskStates = map[store.HealthState]string{
	store.Healthy: "ok", store.DiskWarn: "warn", store.DiskFull: "full", store.Dead: "dead",
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(body) // the client has gone
}

// index tells who came with a browser what there is.
func index(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "Polylog\n\n/livez    is the process alive\n/readyz   may clients be sent here\n/healthz  disk, memory, cluster, certificates, lag, dead letters\n/metrics  for Prometheus; /metrics/per-object has each queue, partition and group\n/v1/node  what this node is\n/v1/...   queues, exchanges, bindings, tenants, users\n/api/     RabbitMQ's management API\n")
}
