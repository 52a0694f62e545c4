package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// The errors that this package adds to those of package subject.
var (
	// ErrInvalidSchema refuses a text that does not parse, or a reference that does not resolve.
	ErrInvalidSchema = errors.New("invalid schema")
	// ErrSchemaTooLarge refuses a text above schema.MaxText.
	ErrSchemaTooLarge = errors.New("the schema is too large")
	// ErrIncompatible refuses a schema that breaks its subject's compatibility level.
	ErrIncompatible = errors.New("the schema is incompatible with an earlier version")
	// ErrIDMismatch refuses a registration whose id is not the one that the schema has.
	ErrIDMismatch = errors.New("the id does not match")
	// ErrInvalidConfig refuses an unknown compatibility level or policy.
	ErrInvalidConfig = errors.New("invalid configuration")
	// ErrNoConfig and ErrNoMode mean that a subject has no such setting of its own.
	ErrNoConfig = errors.New("no configuration of its own")
	ErrNoMode   = errors.New("no mode of its own")
)

// Metadata is the part of the metadata group that the registry uses. Its methods are safe for
// concurrent use.
type Metadata interface {
	// Schemas returns this node's snapshot without taking a lock.
	Schemas() *subject.Snapshot
	// ChangeSchemas calls done once the command is durable and applied, or has failed.
	ChangeSchemas(client shard.Client, cmd *subject.Command, done func(subject.Result, error))
	// AwaitDefinitions blocks until this node has applied every acknowledged change.
	AwaitDefinitions() error
	// UserSnapshot returns the users and their permissions.
	UserSnapshot() *access.Snapshot
}

// Authorizer returns nil if a principal may perform an action on a resource.
type Authorizer func(access.Principal, access.Action, access.Resource) error

// Registry is a node's schema registry. It is safe for concurrent use.
type Registry struct {
	meta      Metadata
	authorize Authorizer
	cache     cache
	// parsers admits the requests that parse and compare schemas.
	parsers gate
	// compilers admits the compilations of stored schemas. It is separate from parsers, so that
	// validating a write does not wait for new schemas to be parsed.
	compilers gate
	mirrors   atomicptr.Pointer[Mirrors]
}

// New returns a node's registry. Compiling schemas counts against memory, unless that is nil.
func New(meta Metadata, authorize Authorizer, memory *budget.Budget) *Registry {
	return &Registry{meta: meta, authorize: authorize, parsers: newGate(memory), compilers: newGate(memory)}
}

// Usage returns the totals of all tenants. It takes no lock.
func (r *Registry) Usage() subject.Usage { return r.meta.Schemas().Usage() }

// Tenant returns the registry of a tenant. "" and "/" are the default tenant.
func (r *Registry) Tenant(name string) Tenant { return Tenant{registry: r, key: shard.TenantKey(name)} }

// Tenant is one tenant's registry. It is safe for concurrent use. Its methods block unless they
// say otherwise, so they must not be called on a loop. Besides the errors that they list, they
// return the broker's ErrUnavailable and ErrClosed, and changes return ErrUnknownFate.
type Tenant struct {
	registry *Registry
	key      string
	mirror   bool // see AsMirror
}

// Local returns this node's snapshot, which may lack the latest changes. It never blocks, takes
// no lock and allocates nothing.
func (t Tenant) Local() *subject.Registry { return t.registry.meta.Schemas().Tenant(t.key) }

// Current returns a snapshot that includes every acknowledged change.
func (t Tenant) Current() (*subject.Registry, error) {
	if err := t.registry.meta.AwaitDefinitions(); err != nil {
		return nil, err
	}
	return t.Local(), nil
}

// Read calls find with the local snapshot. If find's error says that something does not exist,
// Read calls it again with the Current snapshot.
func Read[T any](t Tenant, find func(*subject.Registry) (T, error)) (T, error) {
	local := t.Local()
	result, err := find(local)
	if !NotFound(err) && !errors.Is(err, errMissingReference) {
		return result, err
	}
	current, barrierErr := t.Current()
	switch {
	case barrierErr != nil:
		return result, barrierErr
	case current == local:
		return result, err
	}
	return find(current)
}

// NotFound reports whether err says that a subject, version, schema or setting does not exist.
func NotFound(err error) bool {
	for _, target := range [...]error{subject.ErrUnknownSubject, subject.ErrUnknownVersion, subject.ErrUnknownSchema, ErrNoConfig, ErrNoMode} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// change proposes the command that plan() derives from a current snapshot, and starts again
// after a conflict. If plan() returns no command, nothing is proposed and the result is zero.
func (t Tenant) change(ctx context.Context, plan func(*subject.Registry) (*subject.Command, error)) (result subject.Result, err error) {
	for range maxAttempts {
		result, err = t.attempt(ctx, plan)
		if !errors.Is(err, subject.ErrConflict) {
			break
		}
	}
	return result, err
}

func (t Tenant) attempt(ctx context.Context, plan func(*subject.Registry) (*subject.Command, error)) (subject.Result, error) {
	if err := t.registry.meta.AwaitDefinitions(); err != nil {
		return subject.Result{}, err
	}
	snapshot := t.registry.meta.Schemas()
	cmd, err := plan(snapshot.Tenant(t.key))
	if cmd == nil || err != nil {
		return subject.Result{}, err
	}
	cmd.Tenant = t.key
	// A command that would be refused is not proposed, so that it does not raise the data format.
	if err := cmp.Or(t.checkUnmirrored(), snapshot.Check(cmd), ctx.Err()); err != nil {
		return subject.Result{}, err
	}
	type answer struct {
		result subject.Result
		err    error
	}
	answered := make(chan answer, 1)
	t.registry.meta.ChangeSchemas(shard.ClientOf(ctx), cmd, func(result subject.Result, err error) { answered <- answer{result, err} })
	select {
	case a := <-answered:
		return a.result, a.err
	case <-ctx.Done():
		return subject.Result{}, fmt.Errorf("waiting for the change of '%s': %w", cmd.Name, ctx.Err())
	}
}

// Delete deletes a version, subject.Latest or subject.AllVersions, and returns the numbers that
// it has deleted. A permanent delete needs a soft one first. Errors: those of package subject.
func (t Tenant) Delete(ctx context.Context, name subject.Name, version int32, permanent bool) ([]int32, error) {
	result, err := t.change(ctx, func(*subject.Registry) (*subject.Command, error) {
		return &subject.Command{Name: name, Change: &subject.Delete{Version: version, Permanent: permanent}}, nil
	})
	return result.Versions, err
}
