package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// The journal's constraint and the endpoint refuse some records, always the same.
func journalRefuses(e rowEvent) bool  { return e.Version%61 == 1 }
func endpointRefuses(e rowEvent) bool { return e.Version%67 == 1 }

// sinkPartition names a partition, and for the table of offsets also its reader.
type sinkPartition struct {
	owner, topic string
	number       int32
}

// targetDatabase is the database of the PostgreSQL sinks. A transaction takes effect at once: in
// PostgreSQL the locks on the offsets put those of one partition in order.
type targetDatabase struct {
	*outsideSystem
	offsets map[sinkPartition]plugin.Position
	// written has, by table, every row that a committed statement has written or deleted, in order.
	written map[string][]rowEvent
}

func newTargetDatabase(w *world, rng *rand.Rand) *targetDatabase {
	return &targetDatabase{newOutsideSystem(w, rng, "the target database"), map[sinkPartition]plugin.Position{}, map[string][]rowEvent{}}
}

// targetLink is a process's connection to the targetDatabase.
type targetLink struct {
	// Database is nil: no task calls the other methods, since all tables exist.
	pgsink.Database
	target *targetDatabase
	p      *process
}

// Close implements pgsink.Database.
func (targetLink) Close() error { return nil }

// Offsets implements pgsink.Database.
func (l targetLink) Offsets(ctx context.Context, owner string, partitions []plugin.Partition) (pgsink.Offsets, error) {
	stored, partitions := pgsink.Offsets{Rows: make([][]pgsink.OffsetRow, len(partitions))}, slices.Clone(partitions)
	return stored, l.target.call(ctx, l.p, func() error {
		for i, p := range partitions {
			key := sinkPartition{owner, p.Topic, p.Number}
			if _, exists := l.target.offsets[key]; !exists {
				l.target.offsets[key] = plugin.Position{Offset: p.Offset}
			}
			stored.Rows[i] = []pgsink.OffsetRow{{TopicID: p.TopicID, Position: l.target.offsets[key]}}
		}
		return nil
	})
}

// Describe implements pgsink.Database. Each table has sourceColumns, and then the operation.
func (l targetLink) Describe(ctx context.Context, name pgsink.Name) (*pgsink.Table, error) {
	t := &pgsink.Table{Name: name}
	for _, c := range sourceColumns {
		t.Columns = append(t.Columns, pgsink.Column{Name: c.Name, Type: columnType(c.Type)})
	}
	t.Columns = append(t.Columns, pgsink.Column{Name: "__op", Type: columnType(textOID)})
	return t, l.target.call(ctx, l.p, func() error { return nil })
}

// Write implements pgsink.Database.
func (l targetLink) Write(ctx context.Context, owner string, moves []pgsink.Move, statements []*pgsink.Statement) error {
	t, moves, rows := l.target, slices.Clone(moves), map[string][]rowEvent{}
	for _, s := range statements {
		for _, values := range s.Rows {
			rows[s.Table.Name.Table] = append(rows[s.Table.Name.Table], eventOfRow(s, values))
		}
	}
	keyOf := func(m pgsink.Move) sinkPartition { return sinkPartition{owner, m.Partition.Topic, m.Partition.Number} }
	return t.call(ctx, l.p, func() error {
		if slices.ContainsFunc(moves, func(m pgsink.Move) bool { return t.offsets[keyOf(m)] != m.From }) {
			t.w.note("the target database fences a transaction of %s from node %d", owner, l.p.n.id)
			t.w.cover.FencedWrites++
			return pgsink.ErrFenced
		}
		if slices.ContainsFunc(rows[journalTable], journalRefuses) {
			return pgsink.ErrRefused
		}
		for _, m := range moves {
			t.w.note("the target database moves %v from %d to %d", keyOf(m), m.From.Offset, m.To.Offset)
			t.offsets[keyOf(m)] = m.To
		}
		for table, written := range rows {
			t.written[table] = append(t.written[table], written...)
		}
		return nil
	})
}

// eventOfRow returns what a statement does to a row. The checks find a number that is malformed, as 0.
func eventOfRow(s *pgsink.Statement, values [][]byte) (e rowEvent) {
	const noteColumn = 2
	e.ID, _ = strconv.Atoi(string(values[0]))
	if s.Action == pgsink.Delete {
		return rowEvent{ID: e.ID, Op: "d"}
	}
	e.Version, _ = strconv.Atoi(string(values[1]))
	e.Note, e.Op = string(values[noteColumn]), string(values[3])
	if e.Note == unchangedNote && s.Action != pgsink.Insert {
		e.Note = "the placeholder, as text"
	} else if !slices.Contains(s.Columns, noteColumn) {
		e.Note = unchangedNote
	}
	return e
}

// archiveBucket is the bucket of the S3 sink.
type archiveBucket struct {
	*outsideSystem
	files map[string]archiveFile
}

type archiveFile struct{ tag, content string }

func newArchiveBucket(w *world, rng *rand.Rand) *archiveBucket {
	return &archiveBucket{newOutsideSystem(w, rng, "the sink's bucket"), map[string]archiveFile{}}
}

// archiveLink is a process's connection to the archiveBucket. It implements s3sink.Bucket.
type archiveLink struct {
	*archiveBucket
	p *process
}

// Check implements s3sink.Bucket.
func (l archiveLink) Check(ctx context.Context, _ string) error {
	return l.call(ctx, l.p, func() error { return nil })
}

// List implements s3sink.Bucket.
func (l archiveLink) List(ctx context.Context, prefix string, each func(string)) error {
	var keys []string
	err := l.call(ctx, l.p, func() error {
		keys = slices.Sorted(maps.Keys(l.files))
		return nil
	})
	for _, key := range keys {
		if strings.HasPrefix(key, prefix) {
			each(key)
		}
	}
	return err
}

// Tag implements s3sink.Bucket.
func (l archiveLink) Tag(ctx context.Context, key string) (string, error) {
	var file archiveFile
	err := l.call(ctx, l.p, func() error {
		file = l.files[key]
		if file.tag != "" {
			l.w.cover.FilesRepeated++
		}
		return nil
	})
	return file.tag, err
}

// Upload implements s3sink.Bucket.
func (l archiveLink) Upload(ctx context.Context, u bucket.Upload) error {
	content, err := io.ReadAll(u.Content)
	if err != nil {
		return err
	}
	return l.call(ctx, l.p, func() error {
		if earlier, exists := l.files[u.Key]; exists && earlier.content != string(content) {
			l.w.fail("the sink's file %s is written again with other records", u.Key)
		}
		l.w.note("the sink's bucket stores %s, %d bytes", u.Key, len(content))
		l.files[u.Key] = archiveFile{u.Tag, string(content)}
		return nil
	})
}

// hookEndpoint is the endpoint of the HTTP sinks.
type hookEndpoint struct {
	*outsideSystem
	// taken has each partition's records that the endpoint has accepted, or has refused singly.
	taken map[sinkPartition][]hookRecord
	// calls has the queue's offsets that it has accepted, and lastCall the highest one of each key.
	calls    map[record.Offset]bool
	lastCall map[string]record.Offset
}

// hookRecord is a record in the sink's format "records".
type hookRecord struct {
	ID, Topic  string
	Partition  int32
	Offset     record.Offset
	Key, Value json.RawMessage
	event      rowEvent
}

func newHookEndpoint(w *world, rng *rand.Rand) *hookEndpoint {
	return &hookEndpoint{
		newOutsideSystem(w, rng, "the endpoint"),
		map[sinkPartition][]hookRecord{},
		map[record.Offset]bool{},
		map[string]record.Offset{},
	}
}

// endpointLink is a process's connection to the hookEndpoint. It implements httpsink.Endpoint.
type endpointLink struct{ p *process }

// Probe implements httpsink.Endpoint.
func (l endpointLink) Probe(ctx context.Context) error {
	return l.p.n.w.connect.endpoint.call(ctx, l.p, func() error { return nil })
}

// RoundTrip implements httpsink.Endpoint. Half of the requests that fail seem to have found no connection.
func (l endpointLink) RoundTrip(r *http.Request) (*http.Response, error) {
	e := l.p.n.w.connect.endpoint
	var records []hookRecord
	if err := json.NewDecoder(r.Body).Decode(&records); err != nil {
		e.w.fail("the endpoint cannot read a request: %v", err)
	}
	if e.rng.IntN(2) == 0 {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	}
	response := &http.Response{Header: http.Header{}, Body: http.NoBody}
	err := e.call(r.Context(), l.p, func() error {
		response.StatusCode = e.serve(records)
		if response.StatusCode == http.StatusTooManyRequests {
			response.Header.Set("Retry-After", "3")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return response, nil
}

// serve returns the status of the answer to a request.
func (e *hookEndpoint) serve(records []hookRecord) int {
	if e.hasFaults() && e.rng.IntN(100) == 0 {
		return []int{http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusServiceUnavailable}[e.rng.IntN(4)]
	}
	status := http.StatusOK
	for i := range records {
		if r := &records[i]; r.Topic != callQueue {
			r.event = e.w.parseEvent(r.Key, r.Value)
			if endpointRefuses(r.event) {
				status = http.StatusBadRequest
			}
		}
	}
	if status != http.StatusOK && len(records) > 1 {
		return status
	}
	for _, r := range records {
		e.w.note("the endpoint takes %s/%d at %d", r.Topic, r.Partition, r.Offset)
		if err := e.take(r); err != nil {
			e.w.fail("the endpoint gets offset %d of %s/%d %v", r.Offset, r.Topic, r.Partition, err)
		}
	}
	return status
}

// take checks that a record is a repeat, or the next one of its partition or of its key in the queue.
func (e *hookEndpoint) take(r hookRecord) error {
	if r.Topic == callQueue {
		last := e.lastCall[string(r.Key)]
		if !e.calls[r.Offset] && r.Offset < last {
			return fmt.Errorf("after %d, which has the same key", last)
		}
		e.calls[r.Offset], e.lastCall[string(r.Key)] = true, max(last, r.Offset)
		return nil
	}
	key := sinkPartition{topic: r.Topic, number: r.Partition}
	switch taken := e.taken[key]; {
	case int(r.Offset) > len(taken):
		return fmt.Errorf("before %d", len(taken))
	case int(r.Offset) == len(taken):
		e.taken[key] = append(taken, hookRecord{ID: r.ID, event: r.event})
	case taken[r.Offset].ID != r.ID || taken[r.Offset].event != r.event:
		return fmt.Errorf("again as %s %v, after %s %v", r.ID, r.event, taken[r.Offset].ID, taken[r.Offset].event)
	}
	return nil
}
