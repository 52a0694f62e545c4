// Command sqlnode runs the query validation cases on a whole server, whose data folder is in memory.
// Each case has a tenant of its own. See the package sqlcases.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/test/suites/sqlcases"
)

// caseTimeout ends a case that hangs.
const caseTimeout = time.Minute

// firstReferenceID keeps the ids of referenced schemas apart from those that the cases choose.
const firstReferenceID = 1_000_000

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "memory", 4
	c.ListenOn("")
	c.HTTP.Listen = "127.0.0.1:0" // a server needs some listener
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	s, err := server.Start(context.Background(), server.Options{Config: c, Version: "sqlnode", FS: vfs.NewMem(), Embedded: true, Logger: log})
	if err != nil {
		return err
	}
	defer s.Stop()
	cases := 0
	return sqlcases.Main(os.Args[1:], func() (sqlcases.Backend, error) {
		cases++
		return newBackend(s, fmt.Sprint("case-", cases))
	})
}

// backend implements sqlcases.Backend.
type backend struct {
	ctx     context.Context
	cancel  context.CancelFunc
	broker  *broker.Broker
	tenant  string
	session *sql.Session
	// references has the referenced schemas that were registered, by name and text.
	references      map[[2]string]registry.Version
	lastReferenceID int32
	// read holds the offsets from which Read continues.
	read map[record.PartitionID]record.Offset
}

func newBackend(s *server.Server, tenant string) (*backend, error) {
	b := &backend{
		broker: s.Broker(), tenant: tenant, session: s.SQL().NewSession(access.Principal{Loopback: true}, tenant),
		references: map[[2]string]registry.Version{}, lastReferenceID: firstReferenceID, read: map[record.PartitionID]record.Offset{},
	}
	b.ctx, b.cancel = context.WithTimeout(context.Background(), caseTimeout)
	return b, broker.Await(func(done func(error)) {
		b.broker.Metadata.CreateTenant(nil, tenant, metadata.TenantInfo{}, func(_ bool, err error) { done(err) })
	})
}

func (b *backend) CreateTopic(name string, partitions int) error {
	t := metadata.NewTopic{
		Name:        name,
		Tenant:      b.tenant,
		Partitions:  int32(partitions),
		Replication: -1,
		Config:      []metadata.Config{{Name: "retention.ms", Value: "-1"}},
	}
	return broker.Await(func(done func(error)) {
		b.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{t}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

func (b *backend) RegisterSchema(name string, id int32, src schema.Source) (int32, error) {
	v, err := b.register(name, id, src)
	if err != nil {
		return 0, err
	}
	return v.Schema.ID, nil
}

// register registers a schema after those that it references. Only an import can choose an id.
func (b *backend) register(name string, id int32, src schema.Source) (registry.Version, error) {
	r, to := b.broker.Registry.Tenant(b.tenant), subject.Name{Subject: name}
	request := registry.Request{Format: src.Format, Text: src.Text, ID: id}
	for _, ref := range src.References {
		key := [2]string{ref.Name, ref.Source.Text}
		v, known := b.references[key]
		if !known {
			var err error
			b.lastReferenceID++
			if v, err = b.register(ref.Name, b.lastReferenceID, ref.Source); err != nil {
				return v, err
			}
			b.references[key] = v
		}
		request.References = append(request.References, subject.Reference{Name: ref.Name, Subject: ref.Name, Version: v.Number})
	}
	if id == 0 {
		return r.Register(b.ctx, to, request)
	}
	if err := r.SetMode(b.ctx, to, subject.Import, true); err != nil {
		return registry.Version{}, err
	}
	v, err := r.Register(b.ctx, to, request)
	return v, errors.Join(err, r.SetMode(b.ctx, to, subject.ReadWrite, true))
}

func (b *backend) Schema(id int32) (*schema.Compiled, error) {
	r := b.broker.Registry.Tenant(b.tenant)
	s, err := r.SchemaByID(id, subject.Name{})
	if err != nil {
		return nil, err
	}
	return r.Compiled(s)
}

func (b *backend) Execute(statements []string, properties map[string]string) error {
	maps.Copy(b.session.Properties, properties)
	for _, statement := range statements {
		_, err := b.session.Run(b.ctx, statement)
		switch failure, ok := errors.AsType[*sql.Error](err); {
		case !ok:
		case failure.Kind == sql.Syntax:
			return fmt.Errorf("%w: %w", sqlcases.ErrSyntax, err)
		case failure.Kind == sql.Invalid || failure.Kind == sql.NotFound:
			return err
		default:
			panic(err) // fails the case, even if that expects a refusal
		}
	}
	return b.keepAllRecords()
}

// keepAllRecords turns retention off in the topics that the statements have created, because the
// timestamps of the cases are from 1970.
func (b *backend) keepAllRecords() error {
	var changes []metadata.AlterTopic
	for t := range b.broker.Metadata.TopicsOf(b.tenant) {
		changes = append(changes, metadata.AlterTopic{
			UUID:    t.UUID,
			Changes: []metadata.ConfigChange{{Name: "retention.ms", Op: metadata.ConfigSet, Value: "-1"}},
		})
	}
	return broker.Await(func(done func(error)) {
		b.broker.Metadata.AlterTopics(nil, changes, false, func(results []metadata.TopicResult) {
			var err error
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			done(err)
		})
	})
}

func (b *backend) Describe() (sources []sqlcases.Source, _ error) {
	results, err := b.session.Run(b.ctx, "DESCRIBE STREAMS; DESCRIBE TABLES;")
	for _, result := range results {
		if list, ok := result.Answer.(*sql.RelationList); ok {
			for _, r := range list.Relations {
				sources = append(sources, sqlcases.SourceOf(r.Relation))
			}
		}
	}
	return sources, err
}

func (b *backend) partitions(topic string) []*shard.Partition {
	if t := b.broker.Metadata.TopicOf(b.tenant, topic); t != nil {
		return t.Partitions
	}
	return nil
}

func (b *backend) Produce(topic string, r sqlcases.Record) error {
	partitions := b.partitions(topic)
	if partitions == nil {
		return fmt.Errorf("there is no topic %q", topic)
	}
	to := partitions[0]
	if r.Key != nil {
		to = partitions[murmur.Sum(r.Key)%uint32(len(partitions))]
	}
	var builder record.Builder
	builder.Add(r.Stored())
	batch, err := builder.Batch()
	if err != nil {
		return err
	}
	return broker.Await(func(done func(error)) {
		to.Append(&shard.Append{Batch: batch, Done: func(a *shard.Append) { done(a.Err) }})
	})
}

func (b *backend) Flush() error {
	_, err := b.session.Run(b.ctx, "FLUSH")
	return err
}

func (b *backend) Read(topic string) (all []sqlcases.Record, err error) {
	var result shard.Result
	for _, p := range b.partitions(topic) {
		for end := p.Replica().LastStable(); b.read[p.ID()] < end && err == nil; {
			b.read[p.ID()], err = p.Replica().Entries(&result, b.read[p.ID()], end, 1<<20, func(_ record.EntryID, r *record.Record) error {
				all = append(all, sqlcases.RecordOf(r.Clone()))
				return nil
			})
			result.Release()
		}
	}
	return all, err
}

func (b *backend) Close() {
	b.cancel()
	if err := broker.Await(func(done func(error)) { b.broker.DeleteTenant(nil, b.tenant, done) }); err != nil {
		fmt.Fprintln(os.Stderr, "deleting the case's tenant:", err)
	}
}
