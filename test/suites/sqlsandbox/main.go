// Command sqlsandbox runs the query validation cases in memory, without a server. See the package sqlcases.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/test/suites/sqlcases"
)

// now is the sandbox's clock, in ms since 1970. It is later than the timestamps of the cases.
const now = 1_800_000_000_000

func main() {
	err := sqlcases.Main(os.Args[1:], func() (sqlcases.Backend, error) {
		return &backend{sandbox: local.NewSandbox(now, local.Tuning{}), read: map[partition]record.Offset{}}, nil
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// backend implements sqlcases.Backend.
type backend struct {
	sandbox *local.Sandbox
	// read holds the offsets from which Read continues.
	read map[partition]record.Offset
}

type partition struct {
	topic  string
	number int
}

func (b *backend) CreateTopic(name string, partitions int) error {
	return b.sandbox.CreateTopic(plan.Topic{Name: name, Partitions: partitions})
}

func (b *backend) RegisterSchema(subject string, id int32, src schema.Source) (int32, error) {
	return b.sandbox.Register(subject, id, src)
}

func (b *backend) Schema(id int32) (*schema.Compiled, error) {
	return b.sandbox.Schema(schema.Ref{ID: id})
}

func (b *backend) Execute(statements []string, properties map[string]string) error {
	maps.Copy(b.sandbox.Properties, properties)
	for _, statement := range statements {
		_, err := b.sandbox.Execute(statement)
		if mistake, ok := errors.AsType[*syntax.Error](err); ok && mistake.Syntax {
			return fmt.Errorf("%w: %w", sqlcases.ErrSyntax, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (b *backend) Describe() (sources []sqlcases.Source, _ error) {
	for _, name := range b.sandbox.RelationNames() {
		sources = append(sources, sqlcases.SourceOf(b.sandbox.Relation(name)))
	}
	return sources, nil
}

func (b *backend) Produce(topic string, r sqlcases.Record) error {
	return b.sandbox.Produce(topic, local.AnyPartition, r.Stored())
}

func (b *backend) Flush() error { return b.sandbox.Flush() }

func (b *backend) Read(topic string) (all []sqlcases.Record, _ error) {
	t, _ := b.sandbox.Topic(topic)
	for p := (partition{topic: topic}); p.number < t.Partitions; p.number++ {
		records, err := b.sandbox.Records(topic, p.number, b.read[p])
		if err != nil {
			return nil, err
		}
		for _, r := range records {
			all, b.read[p] = append(all, sqlcases.RecordOf(r)), r.Offset+1
		}
	}
	return all, nil
}

func (b *backend) Close() {}
