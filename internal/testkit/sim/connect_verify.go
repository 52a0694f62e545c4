package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// errLacks marks a finding that time may cure. All others fail the run at once.
var errLacks = errors.New("lacks")

// errUnreadable means that a node cannot read a topic now.
var errUnreadable = fmt.Errorf("a node %w the means to read", errLacks)

// inspect compares the systems, as a node shows the topics, and returns what has not arrived yet.
func (c *connectClient) inspect(p *process) string {
	if d := c.source; d.slot == nil || d.slot.confirmed < d.end {
		return "the source has not confirmed the whole WAL"
	}
	if slices.ContainsFunc(c.systems()[1:], func(s *outsideSystem) bool { return s.underway > 0 }) {
		return "a sink is still sending requests"
	}
	_, err := c.compare(p)
	if err == nil {
		return ""
	}
	if !errors.Is(err, errLacks) {
		c.w.fail("%v", err)
	}
	return err.Error()
}

// verify compares the systems once more for every node, since a repeat may have followed the last inspection.
func (c *connectClient) verify() {
	checked := 0
	c.w.alive(func(n *node) {
		if n.damaged {
			return
		}
		events, err := c.compare(n.process)
		checked = max(checked, events)
		if err != nil && !errors.Is(err, errUnreadable) {
			c.w.fail("at node %d: %v", n.id, err)
		}
	})
	c.w.cover.Captured += checked
}

// compare checks the topics against the source, and the sinks against the topics. It returns the number of
// records in the topics.
func (c *connectClient) compare(p *process) (records int, _ error) {
	var all []rowEvent
	for _, table := range c.source.tables[1:] {
		topic := tableTopicPrefix + table.Name
		partitions, err := c.w.readEvents(p, topic)
		if err != nil {
			return 0, err
		}
		if err := c.compareTable(table, partitions); err != nil {
			return 0, fmt.Errorf("the table %s: %w", table.Name, err)
		}
		for number, events := range partitions {
			if err := c.endpoint.compare(sinkPartition{topic: topic, number: int32(number)}, events); err != nil {
				return 0, err
			}
			all = append(all, events...)
		}
	}
	for _, offset := range c.calls {
		if !c.endpoint.calls[offset] {
			return 0, fmt.Errorf("the endpoint %w offset %d of the queue", errLacks, offset)
		}
	}
	rows := eventsWhere(all, func(e rowEvent) bool { return e.Op != "d" })
	return len(all), cmp.Or(
		eachOnce("the sink's bucket", c.archive.events(), rows),
		eachOnce("the journal", c.target.written[journalTable], eventsWhere(rows, func(e rowEvent) bool { return !journalRefuses(e) })),
		c.w.compareLetters(p, journalLetters, eventsWhere(rows, journalRefuses)),
		c.w.compareLetters(p, hookLetters, eventsWhere(rows, endpointRefuses)),
	)
}

// compareTable checks a table's topic, and its replica in the target database.
func (c *connectClient) compareTable(table *sourceTable, partitions [][]rowEvent) error {
	topic, written := map[int][]rowEvent{}, eventsByID(c.target.written[strings.ReplaceAll(tableTopicPrefix, ".", "_")+table.Name])
	for _, events := range partitions {
		for id, own := range eventsByID(events) {
			if topic[id] != nil {
				return errors.New("a key is in two partitions")
			}
			topic[id] = own
		}
	}
	for id := range table.rows {
		if err := c.source.compareChanges(table.rows[id], topic[id]); err != nil {
			return fmt.Errorf("for id %d the topic has %v, and so %w", id, topic[id], err)
		}
	}
	for id := range table.rows {
		row, exists := table.rowAt(id, c.source.end)
		if !exists {
			row = rowEvent{}
		}
		if got := replayEvents(topic[id]); got != row {
			return fmt.Errorf("the topic %w the row %v: it has %v", errLacks, row, topic[id])
		}
		if !isSubsequence(written[id], topic[id]) {
			return fmt.Errorf("the replica has applied %v, which repeats or reorders the topic's %v", written[id], topic[id])
		}
		if got := replayEvents(written[id]); got != row {
			return fmt.Errorf("the replica %w the row %v of id %d: it has applied %v", errLacks, row, id, written[id])
		}
	}
	return nil
}

// compareChanges checks the events of one row. They are the changes that the slot has, each once and in
// order. Among them may be one row of a snapshot, which is not older than the changes before it.
func (d *sourceDatabase) compareChanges(changes []*rowChange, events []rowEvent) error {
	next := slices.IndexFunc(changes, func(c *rowChange) bool { return c.published && c.by.commit >= d.slot.start })
	if next < 0 {
		next = len(changes)
	}
	oldest, read := 0, false
	for _, e := range events {
		switch {
		case e.Op == "r" && read:
			return errors.New("two rows of snapshots")
		case e.Op == "r":
			read = true
			if !slices.ContainsFunc(changes[oldest:], func(c *rowChange) bool { return c.asRow() == e }) {
				return errors.New("a snapshot's row that is outdated or has never existed")
			}
		case next == len(changes):
			return errors.New("more changes than the database")
		case e != changes[next].rowEvent:
			return fmt.Errorf("%v in place of %v", e, changes[next].rowEvent)
		default:
			oldest, next = next, next+1
		}
	}
	if next < len(changes) {
		return fmt.Errorf("it %w the change %v", errLacks, changes[next].rowEvent)
	}
	return nil
}

// replayEvents returns a row after its events, as a snapshot would show it. It is zero if there is no row.
func replayEvents(events []rowEvent) (row rowEvent) {
	for _, e := range events {
		if e.Note == unchangedNote {
			e.Note = row.Note
		}
		row = rowEvent{e.ID, e.Version, e.Note, "r"}
		if e.Op == "d" {
			row = rowEvent{}
		}
	}
	return row
}

// isSubsequence ignores the notes, since a batch of the sink merges the changes of a row.
func isSubsequence(some, all []rowEvent) bool {
	for _, e := range all {
		if len(some) > 0 && some[0].Version == e.Version && some[0].Op == e.Op {
			some = some[1:]
		}
	}
	return len(some) == 0
}

func eventsByID(events []rowEvent) map[int][]rowEvent {
	byID := map[int][]rowEvent{}
	for _, e := range events {
		byID[e.ID] = append(byID[e.ID], e)
	}
	return byID
}

func eventsWhere(events []rowEvent, keep func(rowEvent) bool) []rowEvent {
	return slices.DeleteFunc(slices.Clone(events), func(e rowEvent) bool { return !keep(e) })
}

// eachOnce checks that a place has the wanted events, in any order.
func eachOnce(place string, got, want []rowEvent) error {
	left := make(map[rowEvent]bool, len(want))
	for _, e := range want {
		left[e] = true
	}
	for _, e := range got {
		if !left[e] {
			return fmt.Errorf("%s has %v twice, or should not have it", place, e)
		}
		delete(left, e)
	}
	if i := slices.IndexFunc(want, func(e rowEvent) bool { return left[e] }); i >= 0 {
		return fmt.Errorf("%s %w %d records, the first being %v", place, errLacks, len(left), want[i])
	}
	return nil
}

func (w *world) compareLetters(p *process, topic string, want []rowEvent) error {
	partitions, err := w.readEvents(p, topic)
	if err != nil {
		return err
	}
	return eachOnce("the topic "+topic, slices.Concat(partitions...), want)
}

// compare checks what the endpoint has taken of a partition. hookEndpoint.take has checked the order.
func (e *hookEndpoint) compare(p sinkPartition, want []rowEvent) error {
	taken := e.taken[p]
	if len(taken) < len(want) {
		return fmt.Errorf("the endpoint %w %s/%d from offset %d on", errLacks, p.topic, p.number, len(taken))
	}
	if !slices.EqualFunc(taken, want, func(r hookRecord, e rowEvent) bool { return r.event == e }) {
		return fmt.Errorf("the endpoint has other records than %s/%d", p.topic, p.number)
	}
	return nil
}

// events returns the records of all files.
func (b *archiveBucket) events() (events []rowEvent) {
	for _, key := range slices.Sorted(maps.Keys(b.files)) {
		for line := range strings.Lines(b.files[key].content) {
			var e rowEvent
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				b.w.fail("the sink's file %s: %v", key, err)
			}
			events = append(events, e)
		}
	}
	return events
}

// readEvents returns a topic's records by partition.
func (w *world) readEvents(p *process, topic string) ([][]rowEvent, error) {
	t := p.broker.Metadata.Topic(topic)
	if t == nil {
		return nil, fmt.Errorf("the cluster %w the topic %s", errLacks, topic)
	}
	t = w.readable(t)
	if t == nil {
		return nil, fmt.Errorf("%w %s", errUnreadable, topic)
	}
	partitions, err := jobtest.Records(t)
	if err != nil {
		return nil, fmt.Errorf("%w %s: %w", errUnreadable, topic, err)
	}
	events := make([][]rowEvent, len(partitions))
	for i, records := range partitions {
		for _, r := range records {
			events[i] = append(events[i], w.parseEvent(r.Key, r.Value))
		}
	}
	return events, nil
}

// parseEvent reads a record that has JSON with schemas. A tombstone is a delete.
func (w *world) parseEvent(key, value []byte) rowEvent {
	var parsed struct{ Payload rowEvent }
	if len(value) == 0 || string(value) == "null" {
		value, parsed.Payload.Op = key, "d"
	}
	if err := json.Unmarshal(value, &parsed); err != nil {
		w.fail("a record of a connector is %q: %v", value, err)
	}
	return parsed.Payload
}
