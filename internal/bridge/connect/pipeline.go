package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// pipeline holds the converters and transforms of one run.
type pipeline struct {
	key, value, header converter
	steps              []step
	arena              data.Arena
	// record is the copy of a source's record that the transforms change.
	record plugin.Record
	// tolerant is errors.tolerance=all.
	tolerant bool
	windows  keyWindows
}

type converter struct {
	convert.Converter
	stage, class string
}

// recordError is an error that concerns one record. stage and class are Connect's names for where it occurred.
type recordError struct {
	stage, class string
	err          error
}

func (e *recordError) Error() string { return e.err.Error() }
func (e *recordError) Unwrap() error { return e.err }

// newPipeline gives the converters the built-in registry, except those that outside lists.
func newPipeline(u *setup, builtIn convert.Registry, outside []string) *pipeline {
	of := func(side, stage string) converter {
		p := u.partAt(side + ".converter.")
		use := convert.Side{Key: side == "key", Registry: builtIn}
		if slices.Contains(outside, side) {
			use.Outside = u.host
		}
		return converter{p.converter.New(p.config, use), stage, p.class}
	}
	return &pipeline{
		key: of("key", "KEY_CONVERTER"), value: of("value", "VALUE_CONVERTER"), header: of("header", "HEADER_CONVERTER"),
		steps: u.steps, tolerant: u.config.String(toleranceName) == "all",
	}
}

// blame returns a *recordError unless a converter's error is about the registry.
func (c converter) blame(what string, err error) error {
	err = fmt.Errorf("converting the %s: %w", what, err)
	if _, fatal := errors.AsType[convert.Fatal](err); fatal || plugin.IsTemporary(err) {
		return err
	}
	return &recordError{c.stage, c.class, err}
}

// transform applies the transforms, and reports whether the record is kept.
func (p *pipeline) transform(r *plugin.Record) (keep bool, _ error) {
	for i := range p.steps {
		s := &p.steps[i]
		if s.predicate != nil {
			if holds, _ := s.predicate.Apply(r, &p.arena); holds == s.negate { // predicates do not fail
				continue
			}
		}
		if keep, err := s.Apply(r, &p.arena); err != nil {
			return false, &recordError{"TRANSFORMATION", s.class, fmt.Errorf("%s: %w", s.prefix[:len(s.prefix)-1], err)}
		} else if !keep {
			return false, nil
		}
	}
	return true, nil
}

// encode converts a record into a change, whose bytes and headers it adds to a list. After an error the
// list may hold a part of them.
func (p *pipeline) encode(ctx context.Context, r *plugin.Record, to *changes) (c change, err error) {
	add := func(with converter, what string, d data.Datum) span {
		if err != nil || d.Value.IsNull() {
			return span{}
		}
		start := len(to.bytes)
		extended, failure := with.Encode(ctx, to.bytes, r.Topic, d)
		if failure != nil {
			err = with.blame(what, failure)
			return span{}
		}
		to.bytes = extended
		return to.since(start)
	}
	c = change{index: -1, number: r.Timestamp, headers: len(r.Headers), key: add(p.key, "key", r.Key), value: add(p.value, "value", r.Value)}
	for _, h := range r.Headers {
		to.headers = append(to.headers, header{to.keep(data.String(h.Name).Bytes()), add(p.header, "headers", h.Datum)})
	}
	if r.HasPartition {
		c.index = r.Partition
	}
	return c, err
}

var errDamaged = errors.New("the producer has sent a batch that cannot be decoded")

// decode converts and transforms a record of a partition into r.Record, and reports whether it is kept.
func (p *pipeline) decode(r *plugin.SinkRecord, raw *record.Record, topic string, partition int32) (keep bool, err error) {
	if raw.Timestamp == job.DamagedTime {
		return false, &recordError{"KAFKA_CONSUME", "", errDamaged}
	}
	get := func(with converter, what string, stored []byte) (d data.Datum) {
		if err != nil || stored == nil {
			return d
		}
		if d, err = with.Decode(topic, stored, raw.Headers, &p.arena); err != nil {
			err = with.blame(what, err)
		}
		return d
	}
	r.Record = plugin.Record{
		Topic: topic, Partition: partition, HasPartition: true, Offset: int64(raw.Offset), HasOffset: true, Timestamp: raw.Timestamp,
	}
	window, found := p.windows.byTopic[topic]
	r.Windowed = found && raw.Key != nil
	if r.Windowed {
		r.Key, err = p.decodeWindowed(window, topic, raw)
	} else {
		r.Key = get(p.key, "key", raw.Key)
	}
	r.Value = get(p.value, "value", raw.Value)
	if n := raw.Headers.Len(); n > 0 {
		r.Headers = slices.Grow(r.Headers, n)
		for name, value := range raw.Headers.All() {
			r.Headers = append(r.Headers, plugin.Header{Name: data.StringOf(name).Text(), Datum: get(p.header, "headers", value)})
		}
	}
	if err != nil {
		return false, err
	}
	return p.transform(&r.Record)
}

// ownerRegistry implements convert.Registry with the rights of a connector's owner.
type ownerRegistry struct {
	registry.Tenant
	task *task
}

func registryOf(t *task) ownerRegistry {
	return ownerRegistry{t.service.broker.Registry.Tenant(t.job.Tenant), t}
}

func (r ownerRegistry) ID(ctx context.Context, name string, source schema.Source, register bool) (int32, error) {
	resolved, request := r.Resolve(subject.Name{Subject: name}), registry.Request{Format: source.Format, Text: source.Text}
	right, find := registry.RightRead, func() (registry.Version, error) { return r.Lookup(ctx, resolved, request, false) }
	if register {
		right, find = registry.RightWrite, func() (registry.Version, error) { return r.Register(ctx, resolved, request) }
	}
	if err := r.Authorize(r.task.owner, right, resolved); err != nil {
		return 0, convert.Fatal{Err: err}
	}
	v, err := find()
	if err == nil {
		return v.Schema.ID, nil
	}
	err = fmt.Errorf("the subject %q: %w", name, err)
	if isPassing(err) || ctx.Err() != nil {
		return 0, plugin.Temporary(err)
	} else if errors.Is(err, registry.ErrIncompatible) {
		return 0, convert.Incompatible(fmt.Sprintf("run polylog schema config %s --compatibility NONE", name), err)
	}
	// Skipping would drop every record of the table from here on.
	return 0, convert.Fatal{Err: err}
}

func (r ownerRegistry) Schema(topic string, ref schema.Ref) (*schema.Compiled, error) {
	found, err := r.SchemaOfRecord(r.task.service.broker.Metadata.TopicOf(r.task.job.Tenant, topic), ref)
	if registry.NotFound(err) {
		return nil, errors.New("the registry does not have it")
	} else if err != nil {
		return nil, plugin.Temporary(err)
	}
	return r.Compiled(found)
}

// isPassing reports whether an error of the broker says only that the cluster cannot answer now.
func isPassing(err error) bool {
	return slices.ContainsFunc([]error{
		broker.ErrUnavailable, broker.ErrNotLeader, broker.ErrUnknownFate, broker.ErrBusy, broker.ErrClosed, broker.ErrAbandoned,
		broker.ErrStorage, broker.ErrDiskFull, subject.ErrConflict,
	}, func(passing error) bool { return errors.Is(err, passing) })
}
