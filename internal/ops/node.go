package ops

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/tracing"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/security/oauth"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/store"
)

// Node is a running node, as operators see it. Package server implements it. All methods may
// be called from any goroutine, also while the node starts.
type Node interface {
	Lifecycle
	Components
	Authenticator

	// Listening returns the addresses that are bound.
	Listening() []Listener
	// Protocols returns the running protocols that track their connections. There are none
	// until the node serves, and after it has failed.
	Protocols() []Protocol
	// Set changes a setting until the node stops. It fails if the value is invalid, or if the
	// setting needs a restart.
	Set(key, value string) error
	// Changed returns the values that Set has changed, by key.
	Changed() map[string]string
	// Setup returns the settings and limits that only the production check reads.
	Setup() Setup
	// KafkaAllowsWithoutRules returns the setting kafka.allow-without-rules.
	KafkaAllowsWithoutRules() bool
	// CreateAccessKey durably stores an access key with its encrypted secret, and then calls
	// done. An empty id or secret is generated. The node must be serving.
	CreateAccessKey(client shard.Client, key access.AccessKey, secret string, done func(id, secret string, err error))
	// AccessKeySecret decrypts the secret of an access key, for a mirror. It returns "" if this node
	// has another encryption key. The node must be serving.
	AccessKeySecret(*access.AccessKey) string
}

// Lifecycle reports how far a node has started.
type Lifecycle interface {
	Version() string
	Started() time.Time
	State() State
	// Await waits for a limited time until the node serves, and returns an error if it does not.
	Await(context.Context) error
	// WaitsFor says what a starting node waits for. Once it has a Broker, that may be "".
	WaitsFor() string
}

// Components gives access to the parts of a node.
type Components interface {
	// Logger, Audit, Budget, Calls and Shedder are available from the start.
	Logger() *slog.Logger
	Audit() *audit.Log
	Budget() *budget.Budget
	Calls() *membership.Calls
	Shedder() *listen.Shedder
	// Logs returns the status of the server's log and of the audit file, by name. It is available from the start.
	Logs() map[string]logqueue.Status
	// Meter, Monitor, Sampler, Operations and Searches are shared by all front ends, and also available from the start.
	Meter() *Meter
	Monitor() *Monitor
	Sampler() *Sampler
	Operations() *Operations
	Searches() *Searches

	// Broker, Store, Members and Backup return nil until the data folder is open.
	Broker() *broker.Broker
	Store() *store.Store
	Members() *membership.Manager
	Backup() *backup.Backup
	// Diagnostics returns the collector of debug bundles. It is available with Broker.
	Diagnostics() *diagnostics.Collector
	// Tracer may be called once Broker is available. It returns nil if tracing is off.
	Tracer() *tracing.Tracer
	// SQL returns the SQL engine, or nil before the node serves.
	SQL() *sql.Engine
	// Jobs and Mirrors return nil before the node serves.
	Jobs() *job.Runtime
	Mirrors() *mirror.Kind
	// Connectors returns the service for connectors, or nil before the node serves.
	Connectors() *connect.Service

	// AMQP, Shovels and Federation return nil before the node serves, and after it has failed.
	AMQP() *amqp.Server
	Shovels() *shovel.Shovels
	Federation() *federation.Links
}

// Authenticator identifies the senders of HTTP requests.
type Authenticator interface {
	// Caller returns the origin of a request, as a principal without a name.
	Caller(*http.Request) access.Principal
	// Trusts reports whether a client has full access without a login.
	Trusts(access.Principal) bool
	// Identify checks a request's Basic credentials or Bearer token. Without credentials the
	// principal has no name. A failed login is audited and delayed. The node must be serving.
	Identify(*http.Request) (access.Principal, error)
	// CheckPassword is like Identify, for a name and password from a login form.
	CheckPassword(r *http.Request, name, password string) error
	// OpenID returns the provider for logins to the console, nil if none is configured.
	OpenID() *oauth.OpenID
}

// State is the phase of a node's lifecycle.
type State int32

// The states, in the order in which they follow each other.
const (
	Starting State = iota // recovering; connections wait
	Serving
	Stopping
	Failed // after a fatal error; nothing more is acknowledged
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"starting", "serving", "stopping", "failed"}[s]
}

// Listener describes a bound address.
type Listener struct {
	Protocol string // the prefix of the protocol's settings, such as "kafka"
	Title    string // the protocol's name for people, such as "Kafka"
	// Hint is a few words for a new user, such as the default login. It may be empty.
	Hint           string
	Address        string // host:port
	TLS, WebSocket bool
	// Internal is set for the listener of kafka.internal-listen.
	Internal bool
	// Expires is the certificate's expiry, zero without TLS.
	Expires time.Time
}

// Addresses returns the first address of each listener, under keys such as mqtt, mqttTLS, mqttWebSocket,
// mqttWebSocketTLS and kafkaInternal.
func Addresses(listeners []Listener) map[string]string {
	all := map[string]string{}
	for _, l := range listeners {
		key := l.Protocol
		if l.WebSocket {
			key += "WebSocket"
		}
		if l.Internal {
			key += "Internal"
		}
		if l.TLS {
			key += "TLS"
		}
		if all[key] == "" {
			all[key] = l.Address
		}
	}
	return all
}

// Setup holds those of a node's settings and limits that its components do not report.
type Setup struct {
	Insecure     bool `json:"insecure"`
	RequireLogin bool `json:"requireLogin"`
	// MemoryBytes is the memory of the machine or container, and OpenFiles the process's limit. 0 means unknown.
	MemoryBytes uint64 `json:"memoryBytes"`
	OpenFiles   int64  `json:"openFiles"`
}

// FirstExpiry describes the certificate that expires first. The code is "" if it remains valid for the given days.
func FirstExpiry(listeners []Listener, now time.Time, days int) (_ health.Code, message string) {
	listeners = slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool { return l.Expires.IsZero() })
	if len(listeners) == 0 {
		return "", "no listener uses TLS"
	}
	first := slices.MinFunc(listeners, func(a, b Listener) int { return a.Expires.Compare(b.Expires) })
	whose, day := "the certificate of "+first.Protocol+" at "+first.Address, first.Expires.UTC().Format(time.DateOnly)
	switch {
	case first.Expires.Before(now):
		return health.CertificateExpired, whose + " expired on " + day
	case first.Expires.Before(now.AddDate(0, 0, days)):
		return health.CertificateExpiring, whose + " expires on " + day
	}
	return "", "all are valid until " + day
}
