package pgcdc

import (
	"cmp"
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
)

// This file compares the catalog with what it showed before, and so finds the tables that need a snapshot.
// PostgreSQL reports no gap in a table's stream, and a gap can open and close between two looks. So the
// comparison uses what such a round trip changes permanently: the OIDs and xmins of catalog rows.

// maxGone bounds the tables that are remembered after they have ceased to be captured.
const maxGone = 256

// state says whether a table's topic has all of its rows.
type state uint8

const (
	// current: the stream keeps the topic complete.
	current state = iota
	// unread: the table needs a snapshot.
	unread
	// stale: the table needs a snapshot once the stream has reached tracked.since. Before that the stream
	// may have changes from before a gap, which would overwrite the snapshot's newer rows.
	stale
	// gone: the table is no longer captured.
	gone
	// streamed: the stream has had changes of a partition that the catalog has not shown yet.
	streamed
)

// marks are what is known of an entry besides its state.
type marks uint8

const (
	// renamed: the stream has had the table under another name after tracked.since.
	renamed marks = 1 << iota
	// fullIdentity: since the last look, the stream has described the table with REPLICA IDENTITY FULL.
	fullIdentity
	// joined: the partition is new in a table that was already captured, and waits for its snapshot.
	joined
	// unstreamed: the table waits for its first snapshot, and no earlier event has had its rows.
	unstreamed
	// routed: that snapshot has turned rows into messages, which inserts before position.routedBefore may repeat.
	routed
	// requested: a user or a signal has asked for a snapshot of the table.
	requested
	// filled: the table was new, and had been written before it was published.
	filled
)

// tracked is a table, or a partition that is published through its root, as the catalog last showed it.
type tracked struct {
	// name and oid are the table's. For a partition, oid is the root's, and name and partition are its own.
	name           string
	oid, partition uint32
	state          state
	// membership is a hash of History.Membership. file and toast are as in Storage.
	membership, file, toast uint32
	// truncatedBy is the last transaction in the stream that has truncated the table since it got file.
	truncatedBy uint32
	// since is the end of the log when the entry was created, or 0 once the stream has passed that.
	since LSN
	// key is the ID of keyIndex. If it has changed, rekeyedBefore is the end of the log at the look that found that,
	// until the stream has passed it.
	key           uint32
	rekeyedBefore LSN
	// changedBy is the first transaction in the stream that has changed a joined partition before since, or 0.
	// For a table it is a columnSummary.
	changedBy uint32
	marks     marks
	past      columnHistory
}

// identity finds an entry. A table goes by its name, which gives the topic, and a partition by its OID.
type identity struct {
	name            string
	root, partition uint32
}

func (e *tracked) identity() identity {
	if e.partition != 0 {
		return identity{root: e.oid, partition: e.partition}
	}
	return identity{name: e.name}
}

func (c *comparison) entryOf(t Table) tracked {
	e := tracked{
		name: t.String(), oid: t.OID, partition: t.Partition,
		membership: uint32(xxhash.Sum64String(t.Membership)), file: t.Storage.File, toast: t.Storage.Toast,
		key: c.keyIndex(t, c.p.Indexes[cmp.Or(t.Partition, t.OID)]).ID,
	}
	if t.Partition != 0 {
		e.name = t.PartitionName
	}
	return e
}

// rewrite is a table's new file, which the stream may still explain by a TRUNCATE before the LSN.
type rewrite struct {
	file   uint32
	before LSN
	Sample
}

// comparison is one look at the catalog.
type comparison struct {
	*run
	p *Publication
	// added has the tables that the connector has just published.
	added []Table
	// old has the entries that no captured table has claimed yet.
	old map[identity]tracked
	// altered says that the publication is not the one of the last look, or has other parameters.
	altered bool
	// unexplained replaces run.rewrites.
	unexplained map[identity]rewrite
}

// track updates the position's tables, notes the gaps, and returns the tables whose snapshot is due. takenOver
// says that another connector has read the tables that are not tracked, but for those just added.
func (r *run) track(ctx context.Context, p *Publication, captured, added []Table, takenOver bool) (due []Table, err error) {
	version := p.versionHash()
	c := &comparison{
		run:         r,
		p:           p,
		added:       added,
		old:         map[identity]tracked{},
		altered:     r.at.system != 0 && version != r.at.publication,
		unexplained: map[identity]rewrite{},
	}
	for _, e := range r.at.tables {
		c.old[e.identity()] = e
	}
	r.recheckAt = 0
	var entries []tracked
	for _, t := range captured {
		e, isNew, err := c.table(ctx, t, takenOver && !hasTable(added, t))
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
		if c.isDue(&e) {
			due = append(due, t)
		}
		for _, part := range p.Partitions[t.OID] {
			if part.Unlogged {
				continue
			}
			if e, err = c.partition(ctx, part, isNew); err != nil {
				return nil, err
			}
			entries = append(entries, e)
			if c.isDue(&e) {
				due = append(due, part)
			}
		}
	}
	r.at.tables, r.at.publication, r.rewrites = append(entries, c.leftOver()...), version, c.unexplained
	c.moveHorizon()
	r.at.choice = r.choice
	if c.altered || r.at.history.landmark.lsn == 0 { // another publication may not have had that transaction
		r.at.history.landmark = landmark{lsn: r.at.lsn}
	}
	return due, nil
}

// versionHash returns the value for position.publication.
func (p *Publication) versionHash() uint64 { return xxhash.Sum64String(p.Version) }

// moveHorizon sets the bounds by which the next look judges new tables. If the publication has come to cover more,
// a transaction that is still running may have created and filled a table before that.
func (c *comparison) moveHorizon() {
	at := &c.at
	widened := at.system == 0 || c.altered ||
		slices.ContainsFunc(c.p.SchemasPublished, func(xid uint32) bool { return !precedes(xid, at.horizon) })
	if widened && (at.streamedFrom == 0 || precedes(at.streamedFrom, c.p.Unstarted)) {
		at.streamedFrom = c.p.Unstarted
	}
	if len(c.rewrites) == 0 {
		at.horizon = c.p.Horizon
	}
	if !precedes(at.horizon, at.streamedFrom) {
		at.streamedFrom = 0
	}
}

// table returns the entry of a captured table. isNew says that the entry starts over, so that it also stands
// for the partitions that the table has now.
func (c *comparison) table(ctx context.Context, t Table, adopted bool) (e tracked, isNew bool, err error) {
	e = c.entryOf(t)
	old, known := c.claim(&e)
	if !known {
		if err = c.noteEarlyWrites(ctx, t, &e); err != nil {
			return e, false, err
		}
	}
	var cause string
	switch {
	case !known && (adopted || !c.needsFirstSnapshot(t)):
		return c.restart(e, current), true, nil
	case !known && c.altered:
		return c.restart(e, stale), true, nil
	case !known:
		if c.isUnstreamed(t) {
			e.marks |= unstreamed
		}
		return c.restart(e, unread), true, nil
	case old.oid != e.oid:
		cause = "another table has taken its name"
	case old.state == gone:
		cause = "it was not captured for a while"
	case c.altered:
		cause = "the publication was altered or created again"
	case old.membership != e.membership || hasTable(c.added, t): // a database that was rolled back assigns the same OID again
		cause = "it was removed from the publication, or its row filter or column list was changed"
	case old.marks&renamed != 0:
		cause = "it had another name for a while"
	case c.rekeyed(&old, e.key):
		cause = rekeyedCause
	default:
		cause, err = c.rewritten(ctx, t, &old)
		if cause == "" && old.marks&requested != 0 {
			return c.grant(t, old), false, err
		} else if cause == "" {
			return old, false, err
		}
	}
	e.changedBy, e.past = old.changedBy, old.past
	return c.afterGap(e, old, cause), true, nil
}

// needsFirstSnapshot reports whether a table that is not tracked gets a snapshot.
func (c *comparison) needsFirstSnapshot(t Table) bool {
	if c.at.choice != c.choice { // the first start, or wider filters
		return c.snapshots
	}
	// The stream has all rows of a table that was created after an earlier look had found it covered by the publication.
	covered := c.p.AllTables || t.SchemaPublished != 0 && precedes(t.SchemaPublished, c.at.horizon)
	createdLater := t.Created != 0 && !precedes(t.Created, cmp.Or(c.at.streamedFrom, c.at.horizon))
	if covered && createdLater && !c.altered && !t.Partitioned {
		return false
	}
	// In every snapshot.mode, since the table's first changes were not streamed. Under a publication that
	// the user manages it may be an old table, unless it is a partition.
	return c.snapshots || t.Readable && (c.manages(c.p) || c.p.AllTables || t.SchemaPublished != 0 && c.mayBeNew(t) || t.IsPartition)
}

// mayBeNew reports whether a table can have been created since the last look.
func (c *comparison) mayBeNew(t Table) bool {
	return t.Created == 0 || !precedes(t.Created, c.at.horizon)
}

// partition returns the entry of a partition. The stream lacks the rows that it had when it was attached.
func (c *comparison) partition(ctx context.Context, t Table, rootIsNew bool) (tracked, error) {
	e := c.entryOf(t)
	old, known := c.claim(&e)
	// TRUNCATE gives a partition a new file, and its first one has the number of its OID.
	hasFirstFile := t.Storage.File == t.Partition
	if old.changedBy != 0 && (!hasFirstFile || precedes(old.changedBy, t.Attached)) {
		return c.afterGap(e, old, "the new partition may have been truncated, or detached for a while, after its first changes"), nil
	}
	switch {
	case rootIsNew:
		return e, nil
	case !known || old.state == streamed:
		if t.Native && hasFirstFile { // the stream has all its rows
			return e, nil
		}
		e.marks = joined
		return c.restart(e, stale), nil
	case old.membership != e.membership:
		return c.afterGap(e, old, "it was detached for a while"), nil
	case c.rekeyed(&old, e.key):
		return c.afterGap(e, old, rekeyedCause), nil
	}
	old.name, old.changedBy = e.name, 0
	cause, err := c.rewritten(ctx, t, &old)
	if cause == "" {
		return old, err
	}
	return c.afterGap(e, old, cause), nil
}

// precedes compares transaction ids, which wrap around.
func precedes(a, b uint32) bool { return int32(a-b) < 0 }

const rekeyedCause = "its key was replaced, and may have been deferrable or not unique for a while"

// rekeyed reports whether a key can have moved between two rows since the last look. That needs a time without the
// key's index, and with REPLICA IDENTITY FULL: any other identity is an index that is checked at once. The server
// describes a table again after its indexes have changed, so the stream shows the identity of that time.
func (c *comparison) rekeyed(e *tracked, key uint32) bool {
	if e.key != 0 && e.key != key {
		e.rekeyedBefore = c.p.End
	}
	wasFull := e.marks&fullIdentity != 0
	e.key, e.marks = key, e.marks&^fullIdentity
	switch {
	case e.rekeyedBefore != 0 && wasFull:
		return true
	case e.rekeyedBefore > c.at.lsn:
		c.recheckBy(e.rekeyedBefore)
	default:
		e.rekeyedBefore = 0
	}
	return false
}

func (c *comparison) claim(e *tracked) (old tracked, known bool) {
	old, known = c.old[e.identity()]
	delete(c.old, e.identity())
	if old.since <= c.at.lsn {
		old.since = 0
	}
	if c.at.routedBefore <= c.at.lsn {
		old.marks &^= routed
	}
	return old, known
}

// restart gives a new entry its state. An interrupted snapshot of the table cannot be continued.
func (c *comparison) restart(e tracked, s state) tracked {
	if c.at.readingOID == e.oid {
		c.at.stopReading()
	}
	c.at.doubtFeeds(e.oid)
	e.state, e.since = s, c.p.End
	return e
}

func (c *comparison) isDue(e *tracked) bool {
	if e.state == stale && e.since > c.at.lsn {
		c.recheckBy(e.since)
		return false
	}
	return e.state != current
}

func (c *comparison) recheckBy(lsn LSN) {
	if c.recheckAt == 0 || lsn < c.recheckAt {
		c.recheckAt = lsn
	}
}

// rewritten returns the cause of a gap if a table has a new file, and nothing shows that the stream has all
// its changes. A new file is the only trace of SET UNLOGGED and SET LOGGED. It updates e if the file is harmless.
func (c *comparison) rewritten(ctx context.Context, t Table, e *tracked) (cause string, err error) {
	now := t.Storage
	// TRUNCATE, VACUUM FULL and CLUSTER keep the TOAST table, and a rewrite by ALTER TABLE replaces it.
	harmless := now.File == e.file || e.toast != 0 && now.Toast == e.toast
	pending := c.rewrites[e.identity()]
	if !harmless && pending.file != now.File {
		pending = rewrite{file: now.File, before: c.p.End}
		if t.Readable {
			if pending.Sample, err = c.db.Sample(ctx, t, c.at.horizon); err != nil {
				return "", err
			}
		}
	}
	truncated := e.toast == 0 && now.ChangedBy == e.truncatedBy && !pending.Copied
	switch {
	case harmless || pending.Older || truncated:
		if now.File != e.file {
			e.truncatedBy = 0
		}
		e.file, e.toast = now.File, now.Toast
	case pending.before > c.at.lsn:
		c.unexplained[e.identity()] = pending
		c.recheckBy(pending.before)
	default:
		cause = "its rows were replaced without events, as by SET UNLOGGED, another ALTER TABLE, or the TRUNCATE of a partition"
	}
	return cause, nil
}

// leftOver notes the tables and partitions that have ceased to be captured, and returns the tables to remember.
func (c *comparison) leftOver() (kept []tracked) {
	for _, e := range c.at.tables {
		if _, isLeft := c.old[e.identity()]; !isLeft {
			continue
		}
		if e.partition != 0 {
			c.at.doubtFeeds(e.oid)
			rootIsLeft := func(root tracked) bool {
				_, isLeft := c.old[root.identity()]
				return isLeft && root.partition == 0 && root.oid == e.oid
			}
			if !slices.ContainsFunc(c.at.tables, rootIsLeft) {
				c.noteOnce("the partition " + e.name + " was detached, dropped or made unlogged, and its rows get no delete events")
			}
			continue
		}
		if e.state != gone && c.at.choice == c.choice {
			c.note("%q is no longer captured, and its rows get no delete events: it was dropped, renamed, attached as a partition, "+
				"made unlogged, or removed from the publication", e.name)
		}
		if len(kept) < maxGone {
			kept = append(kept, tracked{name: e.name, oid: e.oid, state: gone})
		}
	}
	return kept
}

// finish marks tables and partitions whose snapshot is complete.
func (p *position) finish(tables []Table) {
	for _, t := range tables {
		e := p.entry(t)
		e.state, e.marks = current, e.marks&^(joined|unstreamed)
	}
}

// entry returns the entry of a captured table or partition, or nil.
func (p *position) entry(t Table) *tracked {
	for i := range p.tables {
		if e := &p.tables[i]; e.oid == t.OID && e.partition == t.Partition && e.state != gone {
			return e
		}
	}
	return nil
}

// sawTable takes the name and the replica identity that a table has in a transaction of the stream.
func (p *position) sawTable(t Table, isFull bool, commit LSN) {
	name := t.String()
	for i := range p.tables {
		e := &p.tables[i]
		if e.oid != t.OID || e.partition != 0 || commit < e.since {
			continue
		}
		if e.name != name {
			e.marks |= renamed
		}
		if isFull {
			e.marks |= fullIdentity
		}
	}
}

// sawPartition takes the description of a partition that a transaction of the stream changes. That is the only
// trace of a partition that comes and goes between two looks.
func (p *position) sawPartition(root uint32, m *pgoutput.Message, xid uint32, commit LSN) {
	i := slices.IndexFunc(p.tables, func(e tracked) bool { return e.oid == root && e.partition == m.Table })
	if i < 0 {
		p.tables = append(p.tables, tracked{name: m.Schema + "." + m.Name, oid: root, partition: m.Table, state: streamed, changedBy: xid})
		return
	}
	switch e := &p.tables[i]; {
	case commit < e.since && e.marks&joined != 0:
		e.changedBy = cmp.Or(e.changedBy, xid)
	case commit >= e.since && m.FullIdentity:
		e.marks |= fullIdentity
	}
}

// sawTruncate takes a TRUNCATE of the stream.
func (p *position) sawTruncate(table, xid uint32) {
	for i := range p.tables {
		if e := &p.tables[i]; e.oid == table {
			e.truncatedBy = xid
		}
	}
}

// readAllAgain gives every captured table a new snapshot.
func (p *position) readAllAgain() {
	p.stopReading()
	p.feeds = nil
	for i := range p.tables {
		if e := &p.tables[i]; e.partition == 0 && e.state == current {
			e.state = unread
		}
	}
}

// captured counts the tables that are captured and need no snapshot.
func (p *position) captured() (n int64) {
	for i := range p.tables {
		if e := &p.tables[i]; e.partition == 0 && e.state == current {
			n++
		}
	}
	return n
}
