package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/schemas"
	"github.com/polylog-mq/polylog/internal/broker"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// withRegistry connects to a mirror's source registry for the duration of a call.
func (k *Kind) withRegistry(spec *Spec, use func(*schemas.Copier) error) error {
	from := *spec.Registry
	if err := k.resolve(&from.Password, from.PasswordFrom, &from.TLS); err != nil {
		return fmt.Errorf("the registry: %w", err)
	}
	copier, err := schemas.New(&from, k.Transport(), k.Broker.Registry.Tenant("").AsMirror())
	if err != nil {
		return err
	}
	defer copier.Close()
	return use(copier)
}

// copySchemas copies the source's registry beside the rounds, since that can take long.
func (c *controller) copySchemas() {
	if c.spec.Registry == nil || !c.startRefresh(&c.schemas) {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.cancelSchemas = cancel
	ended := c.after(func(err error) { c.endRefresh(&c.schemas, importing, err) })
	c.kind.Go(func() {
		defer cancel()
		ended(c.kind.withRegistry(c.spec, func(s *schemas.Copier) error { return s.CopyAll(ctx) }))
	})
}

// registryMirror returns the mirror that copies schemas and is not finished, or nil.
func (k *Kind) registryMirror() (*job.Job, *Spec) {
	for _, j := range k.Broker.Metadata.Jobs().Jobs.All() {
		if j.Kind != KindName {
			continue
		}
		if spec, err := SpecOf(j); err == nil && spec.Registry != nil && (spec.Switch == NoSwitch || !Finished(spec, TopicsOf(k.Broker, j.ID))) {
			return j, spec
		}
	}
	return nil, nil
}

// skippedSchemas returns a remark if a cluster has subjects and no mirror was told to copy them.
func skippedSchemas(b *broker.Broker, cluster string, subjects int) []Skipped {
	copies := func(j *job.Job) bool {
		spec := following(b, j)
		return spec != nil && spec.Registry != nil && spec.Source.Cluster == cluster
	}
	if subjects == 0 || slices.ContainsFunc(b.Metadata.Jobs().Jobs.All(), copies) {
		return nil
	}
	return []Skipped{{Topic: "schemas", Reason: "the source's registry has subjects; 'polylog mirror create --replace' with --registry SOURCE/v1/registry copies them"}}
}

// Mirroring implements registry.Mirrors.
func (k *Kind) Mirroring(tenant string) (name string, ok bool) {
	if j, _ := k.registryMirror(); j != nil && tenant == "" {
		return j.Name, true
	}
	return "", false
}

// schemaLookups gathers the unknown ids that clients ask for, so that the source is asked at most
// once in missingSchemaPause. Kind.mu guards it.
type schemaLookups struct {
	// next is the lookup that has not started, or nil.
	next      *schemaLookup
	notBefore time.Duration
}

type schemaLookup struct {
	ids  map[int32]bool
	done chan struct{}
}

// Missing implements registry.Mirrors. It returns when the source has been asked for the id.
func (k *Kind) Missing(tenant string, id int32) {
	j, spec := k.registryMirror()
	if j == nil || j.State != jobstate.Running || tenant != "" {
		return
	}
	k.mu.Lock()
	lookup := k.lookups.next
	if lookup == nil {
		lookup = &schemaLookup{ids: map[int32]bool{}, done: make(chan struct{})}
		wait := max(k.lookups.notBefore-k.Clock.Mono(), 0)
		k.lookups = schemaLookups{lookup, k.Clock.Mono() + wait + missingSchemaPause}
		k.Clock.AfterFunc(wait, func() { k.lookUp(j, spec, lookup) })
	}
	if len(lookup.ids) < changesAtOnce {
		lookup.ids[id] = true
	}
	k.mu.Unlock()
	<-lookup.done
}

func (k *Kind) lookUp(j *job.Job, spec *Spec, lookup *schemaLookup) {
	defer close(lookup.done)
	k.mu.Lock()
	k.lookups.next = nil
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), missingSchemaTime)
	defer cancel()
	if err := k.withRegistry(spec, func(s *schemas.Copier) error { return s.CopyIDs(ctx, lookup.ids) }); err != nil {
		k.Logger.Warn("a mirror could not copy a schema that a client has asked for", "mirror", j.Name, "error", err)
	}
}
