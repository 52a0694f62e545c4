package plugin

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/url"
	"time"
)

// Class is a kind of connector.
type Class struct {
	// Names are the values of connector.class. The first is the main one. The part of a name after
	// its last dot is accepted too.
	Names []string
	// Title names the class in the console, and Doc describes it in one sentence.
	Title, Doc string
	// Sink says that New returns a Sink. Otherwise it returns a Source.
	Sink bool
	// Stores says that a sink calls SinkTask.Store. Its group cannot hold that state, so the position of a
	// deleted sink is kept like a source's.
	Stores bool
	// Unordered says that a sink's output has no order across partitions. It then gets the records of a
	// Kinesis shard before it has advanced past those of the parents. Any other sink must advance without
	// waiting for more records.
	Unordered bool
	// Orders says that a sink uses OrderingTask. All its tasks start anew when one of their topics gets more partitions.
	Orders bool
	// NeedsTypes says that a sink creates typed columns from its records' schemas, and reads dates, times and bytes by them.
	NeedsTypes bool
	// Captures says that New returns a Capturer.
	Captures bool
	// Flushes says that FLUSH name waits for a sink. It must advance without waiting for more records.
	Flushes bool
	// CheckCopy is set with Flushes. It returns an error if a Partition.State says that the outside system may differ from the topic.
	CheckCopy func(topic string, state []byte) error
	// RefusesBinaryText says that a sink cannot write a string with zero bytes, such as a whole key with a window.
	RefusesBinaryText bool
	// OmitsHeaders says that a sink never writes the headers of records.
	OmitsHeaders bool
	// Receives says that New returns a Receiver. Its records pass no converter or transform, so the
	// class refuses their settings.
	Receives bool
	// Settings are the class's own. The framework adds the common ones, such as name, topics,
	// tasks.max, the converters, transforms and errors.*; a Config has those too.
	Settings []Setting
	// Defaults replaces defaults of common settings, such as value.converter.
	Defaults map[string]string
	// New checks what the table of settings cannot express, and must neither block nor use the
	// network. It is called for each task and for each request that needs the connector. Its error
	// should be a Problem, or several joined by errors.Join.
	New func(config *Config, host *Host) (Connector, error)
	// RequestSnapshot is nil, or returns a source's position with a user's request to read a table again. It must
	// neither block nor change its argument. Its error says why there is no such table.
	RequestSnapshot func(position []byte, table string) ([]byte, error)
	// TakeOver is nil, or returns the first position of a source that replaces one of another cluster, whose last
	// records this cluster may lack. It must not block.
	TakeOver func(now time.Time) []byte
}

// Connector is a class with a configuration. It holds no connection between calls.
type Connector interface {
	// Validate connects to the outside system and returns what is missing there. It changes nothing.
	// Any problem but a warning refuses the configuration.
	Validate(ctx context.Context) []Problem
}

// Inspector is a Connector that can report on the outside system without a running task.
type Inspector interface {
	// Inspect serves the status and the health check, also of a paused connector and, for a week, of
	// a deleted source. It changes nothing.
	Inspect(ctx context.Context) ([]Fact, error)
}

// Exclusive is a Connector that needs something in the outside system for itself, also while it is paused.
type Exclusive interface {
	// Claim describes that thing, and names the setting that chooses it. A configuration is refused if
	// another connector of the cluster has the same description. A sink claims the thing only for the
	// names of the topics that it reads.
	Claim() (setting, what string)
}

// Holder is a Connector that leaves something costly in the outside system when it is deleted.
type Holder interface {
	// Held names that thing, and says how to remove it.
	Held() string
}

// Fact is something that a connector's status shows.
type Fact struct {
	// Name has lower-case words with underscores, and ends in the unit: "retained_wal_bytes".
	Name string `json:"name"`
	// A fact without Text is a Number, and is also a metric.
	Text   string `json:"text,omitempty"`
	Number int64  `json:"number"`
	// Warning makes the health check warn. It says what is wrong and what to do.
	Warning string `json:"warning,omitempty"`
}

// Host is a connector's only way to the network and to files.
type Host struct {
	// Dial connects to an address if connectors may use it.
	Dial Dial
	// Through returns a Dial that connects through an HTTP proxy, under the same rules; see Proxied.
	Through func(proxy *url.URL) Dial
	// ReadFile reads a file that a setting names, if it is in the folder that connectors may read.
	ReadFile func(name string) ([]byte, error)
	// SpoolDir is an existing folder for temporary files. It is emptied when the node starts.
	SpoolDir string
	// NodeCredentials allows the node's own cloud role and credentials in its environment.
	NodeCredentials bool
	// Tenant is the connector's tenant, as in TaskID.
	Tenant string
	// Version is the server's version.
	Version string
	// Logger adds the connector's name to each line.
	Logger *slog.Logger
}

// Task is what sources and sinks have in common. It is valid during one run. Except for Wake, its
// methods must not be called concurrently. A method that blocks returns the context's error when
// the run must end; the connector returns any error of a Task's method as it is.
type Task interface {
	// ID identifies the task and its owner.
	ID() TaskID
	// Now is the wall time. Mono is the time since an arbitrary moment, and never goes back.
	Now() time.Time
	Mono() time.Duration
	// Sleep blocks for d, or until Wake.
	Sleep(ctx context.Context, d time.Duration) error
	// Wake ends the current or the next Sleep, Poll, Receive or Ready early. Any goroutine may call it.
	Wake()
	// Commit blocks until all that the task has advanced, rejected or stored is durable. The framework
	// commits by itself too; Commit is for a task that must know before it acts.
	Commit(ctx context.Context) error
	// Report sets the problem that the status shows, for an error that the connector retries itself.
	// nil says that the outside system works: call it after connecting, since until then the task is
	// not healthy, and the pause between runs keeps growing.
	Report(problem error)
	// AcceptsRollback reports whether a user has resumed the connector with AcceptCommand, and the task has
	// not called Report(nil) since.
	AcceptsRollback() bool
	// Show replaces the task's facts in the status. They are committed, so they should change at most
	// about once a second.
	Show(facts ...Fact)
	// Share returns an object, such as a pool of tasks.max connections, that this node's tasks of the
	// connector have in common. open is called if there is none, and must not block. The object is
	// closed after the last of those tasks has ended.
	Share(open func() (io.Closer, error)) (io.Closer, error)
}

// TaskID identifies a task and its owner.
type TaskID struct {
	// Tenant is "" for the default tenant.
	Tenant, Connector string
	// Job differs between two connectors that had the same name; the later one has the higher number.
	Job uint64
	// Revision changes whenever a user changes, pauses, resumes or restarts the connector.
	Revision uint64
	// Task counts from 0. A source has one task.
	Task int
	// Epoch rises whenever a node takes the task. Runs after a temporary error have the same epoch.
	Epoch uint64
	// Cluster and Recoveries, which counts those of the task's shard, change when the task may have gone back in time.
	Cluster    [16]byte
	Recoveries uint32
}

// Temporary marks an error that may pass, such as a refused connection. It returns nil for nil.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return temporary{err}
}

// IsTemporary reports whether an error wraps a result of Temporary.
func IsTemporary(err error) bool {
	_, is := errors.AsType[temporary](err)
	return is
}

type temporary struct{ error }

func (t temporary) Unwrap() error { return t.error }
