package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// A source learns of its feeds from the jobs that read them. So one command declares a captured table and one drops it,
// and neither restarts the source.

// feedReader is a job that has declared a feed.
type feedReader struct {
	*job.Job
	table string
}

// readersOf returns the jobs that have declared a feed of a connector, in any state.
func readersOf(jobs *jobstate.Snapshot, tenant, connector string) (readers []feedReader) {
	for _, j := range jobs.All() {
		if j.Tenant != tenant || len(j.Reads) > 0 || len(j.Writes) == 0 {
			continue
		}
		var declared struct {
			Feed feed.Declaration `json:"feed"`
		}
		if json.Unmarshal(j.Spec, &declared) == nil && declared.Feed.Connector == connector {
			readers = append(readers, feedReader{j, declared.Feed.Table})
		}
	}
	return readers
}

// HomeOf returns the shard that a source shares with the readers of its feeds. Any of them may be created first. It does
// not block.
func (s *Service) HomeOf(tenant, connector string) record.ShardID {
	jobs, shards := s.broker.Metadata.Jobs().Jobs, s.broker.Shards()
	if j := jobs.Named(tenant, KindName, connector); j != nil {
		return j.Tasks[0].Home
	}
	if readers := readersOf(jobs, tenant, connector); len(readers) > 0 {
		return readers[0].Tasks[0].Home
	}
	return shards[int(murmur.Sum([]byte(connector)))%len(shards)]
}

// capturer returns a connector whose class writes feeds. Errors: ErrUnknown, and one that names the class.
func (s *Service) capturer(tenant, name string) (*Connector, error) {
	c, err := s.Get(tenant, name)
	if err != nil {
		return nil, err
	}
	if class := s.Class(c.spec.Config[className]); class == nil || !class.Captures {
		return nil, fmt.Errorf("the connector %q has the class %s, and only a PostgreSQL source can fill a table", name, c.spec.Config[className])
	}
	return c, nil
}

// ConnectorNamed returns the name of the connector that a name in SQL stands for, which may have lost its case. It returns
// "" if there is none, and does not block.
func (s *Service) ConnectorNamed(tenant, name string) string {
	found := slices.DeleteFunc(s.All(), func(c *Connector) bool {
		return c.Tenant() != tenant || c.spec.Deleted != 0 || !strings.EqualFold(c.Name(), name)
	})
	for _, c := range found {
		if c.Name() == name || len(found) == 1 {
			return c.Name()
		}
	}
	return ""
}

// DescribeTable asks a source's database for the columns that the feed of a table would have. If the database does not
// answer, the error wraps broker.ErrUnavailable.
func (s *Service) DescribeTable(ctx context.Context, tenant, connector, table string) (*feed.Table, error) {
	c, err := s.capturer(tenant, connector)
	if err != nil {
		return nil, err
	}
	source, secrets, err := instance[plugin.Capturer](s, c)
	var described *feed.Table
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, validateTimeout)
		defer cancel()
		described, err = source.DescribeTable(ctx, table)
	}
	switch {
	case plugin.IsTemporary(err):
		return nil, unavailableError(fmt.Sprintf("the connector %q cannot read its database: %s", connector, secrets.redact(err.Error())))
	case err != nil:
		return nil, fmt.Errorf("the connector %q cannot capture %s: %s", connector, table, secrets.redact(err.Error()))
	}
	return described, nil
}

// unavailableError is a broker.ErrUnavailable of an outside system.
type unavailableError string

func (e unavailableError) Error() string { return string(e) }
func (unavailableError) Unwrap() error   { return broker.ErrUnavailable }

// CheckFeed returns why no connector can write a feed, or nil. It does not block.
func (s *Service) CheckFeed(tenant string, d *feed.Declaration) error {
	switch c, err := s.capturer(tenant, d.Connector); {
	case errors.Is(err, ErrUnknown):
		return fmt.Errorf("the connector %q does not exist: create it, or drop the table", d.Connector)
	case err != nil:
		return err
	case c.job.Tasks[0].Home != d.Home:
		return fmt.Errorf("the connector %q was created again in another shard: drop the table, and create it again", d.Connector)
	}
	return nil
}

// feeds is the part of a run that serves plugin.FeedTask.
type feeds struct {
	// readers are those that run in the task's shard, as of jobs. open has the feeds of those that have created one.
	jobs    *jobstate.Snapshot
	readers []feedReader
	open    []plugin.Feed
	targets map[uint64]*target
	// flushes has each reader's number of requests to flush, as of the last call of ReaderFlushed.
	flushes map[job.ID]uint64
}

func (r sourceRun) Feeds() []plugin.Feed {
	f, own, b := &r.feeds, r.task.job, r.task.service.broker
	if jobs := b.Metadata.Jobs().Jobs; jobs != f.jobs {
		f.jobs, f.open = jobs, nil
		f.readers = slices.DeleteFunc(readersOf(jobs, own.Tenant, own.Name), func(reader feedReader) bool {
			return reader.State != jobstate.Running || reader.Tasks[0].Home != own.Tasks[0].Home
		})
	}
	if len(f.open) == len(f.readers) {
		return f.open
	}
	f.open = nil
	if f.targets == nil {
		f.targets = map[uint64]*target{}
	}
	for _, reader := range f.readers {
		if partition := job.FeedOf(b, reader.Job); partition != 0 {
			f.open = append(f.open, plugin.Feed{Reader: uint64(reader.ID), Revision: reader.Revision, Table: reader.table})
			f.targets[uint64(reader.ID)] = &target{feed: partition}
		}
	}
	return f.open
}

func (r sourceRun) AppendToFeed(reader uint64, time int64, value []byte) {
	r.open.list = append(r.open.list, change{target: r.feeds.targets[reader], number: time, value: r.open.keep(value)})
}

func (r sourceRun) ReaderFlushed() bool {
	before := r.feeds.flushes
	r.feeds.flushes = map[job.ID]uint64{}
	for _, reader := range r.feeds.readers {
		if p := r.task.service.broker.Jobs.Published(reader.Tasks[0].Home, jobstate.Key{Job: reader.ID}); p != nil {
			r.feeds.flushes[reader.ID] = p.FlushAsked
		}
	}
	return !maps.Equal(before, r.feeds.flushes)
}
