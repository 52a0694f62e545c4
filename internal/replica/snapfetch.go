package replica

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file is the receiving side of a snapshot. The member fetches the pages of a durable
// checkpoint, then the referenced records that it lacks, and makes all of it durable
// atomically. Only then is the MsgSnap passed to Raft. Until that moment the member keeps its
// old state and log, so it never votes, acknowledges or leads on the basis of data that it does
// not hold.

// incoming is a group's state for receiving a snapshot.
type incoming struct{ fetch *fetch }

// fetch is a snapshot that is being received.
type fetch struct {
	offer   *raftpb.Message // the latest MsgSnap
	least   record.Index    // the offer's index
	applied record.Index    // this member's applied index at the last check
	phase   fetchPhase

	// f.into is the import that receives pages and data on the work queue. While f.adding is
	// set nothing more is requested, so only one snapshot message is in memory at a time.
	into   importer
	adding bool

	// f.at is the index of the checkpoint whose pages are being received, f.term and f.conf are
	// that checkpoint's metadata, and f.after is the last key received.
	at    record.Index
	term  record.Term
	conf  []byte
	after []byte

	// Progress of fetching records.
	needed  []Range                      // ranges that the pages reference
	missing []Range                      // ranges still to fetch, in order
	got     map[record.PartitionID]Range // ranges fetched, across all checkpoints
	gotAt   record.Index                 // the latest of those checkpoints
	// localStarts holds, across all checkpoints, the offsets below which records were skipped
	// because they are in object storage.
	localStarts map[record.PartitionID]record.Offset

	asked bool // a request is unanswered
	ticks int  // age of that request
	turn  int  // selects the source; advanced on a timeout
	age   int  // in ticks
}

type fetchPhase uint8

const (
	fetchPages fetchPhase = iota
	fetchData
	// fetchWait: everything has arrived; the group's pending writes and checkpoint must finish
	// first.
	fetchWait
	// fetchCommit: the snapshot is being made durable. The group is paused during this phase.
	fetchCommit
)

// installing reports whether the group is paused while a snapshot is committed to the store.
func (g *Group) installing() bool { return g.fetch != nil && g.fetch.phase == fetchCommit }

// offered handles a leader's offer of a snapshot.
func (g *Group) offered(from record.NodeID, m *raftpb.Message) {
	if m.GetTerm() < uint64(g.term) || g.isLeader {
		return
	}
	index := record.Index(m.GetSnapshot().GetMetadata().GetIndex())
	if index <= g.Applied() {
		// The offer is stale; log replication can continue from this member's applied index.
		if g.writing > 0 {
			return // a reply would wrongly claim a durable term; the leader retries
		}
		g.host.send(from, Message{Group: g.id, Raft: &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), From: new(uint64(g.self)), To: new(m.GetFrom()),
			Term: new(uint64(g.term)), Index: new(uint64(g.Applied())),
		}})
		return
	}
	if g.logHolds(index, record.Term(m.GetSnapshot().GetMetadata().GetTerm())) {
		g.abandonFetch()
		g.stepRaft(m)
		return
	}
	if g.fetch == nil {
		g.fetch = &fetch{
			applied: g.Applied(), into: g.host.store.newImport(g.id), got: map[record.PartitionID]Range{},
			localStarts: map[record.PartitionID]record.Offset{},
		}
	}
	f := g.fetch
	f.offer = m
	if index > f.least {
		f.least = index
		if f.at < f.least {
			f.restart()
		}
	}
}

// logHolds reports whether the log has a snapshot's last entry, and therefore all of its
// entries. Such a snapshot must not be installed, because that would discard later entries that
// may have been acknowledged. Raft only takes the commit index from such a snapshot.
func (g *Group) logHolds(i record.Index, t record.Term) bool {
	last, err := g.log.LastIndex()
	if err != nil || uint64(i) > last {
		return false
	}
	term, err := g.log.Term(uint64(i))
	return err == nil && record.Term(term) == t
}

// restart fetches the pages from the beginning; records already fetched are kept.
func (f *fetch) restart() {
	f.phase, f.asked, f.turn = fetchPages, false, 0
	f.at, f.after, f.needed, f.missing = 0, nil, nil, nil
}

// abandonFetch cancels the fetch, unless the snapshot is already being made durable.
func (g *Group) abandonFetch() {
	if f := g.fetch; f != nil && f.phase != fetchCommit {
		g.fetch = nil
		g.copied.Store(0)
		g.host.work.add(f.into.Abort)
	}
}

// refetch starts over with the same offer, because the fetched data conflicts with the local
// data.
func (g *Group) refetch() {
	offer := g.fetch.offer
	g.abandonFetch()
	g.offered(MemberID(offer.GetFrom()).Node(), offer)
}

// tickFetch starts and retries the fetch. It starts shortly after the offer, so that a member
// that has just restarted first learns how much of its log is committed.
func (g *Group) tickFetch() {
	f := g.fetch
	if f == nil {
		return
	}
	if f.applied != g.Applied() && !g.stillFits() {
		return
	}
	f.age++
	if f.age%snapshotAliveTicks == 0 {
		g.host.send(g.fetchSource(0), Message{Group: g.id, Snapshot: &SnapshotMessage{Kind: Fetching}})
	}
	if f.asked {
		f.ticks++
		if f.ticks >= snapshotRetryTicks {
			f.asked = false
			f.turn++
		}
	}
	g.askSnapshot()
}

// stillFits rechecks the fetch after entries were applied. It reports false if that ends this
// fetch: this member became leader, the log has caught up, or the entries contained records
// that were also fetched.
func (g *Group) stillFits() bool {
	f := g.fetch
	f.applied = g.Applied()
	if g.isLeader {
		g.abandonFetch()
		return false
	}
	fits := f.applied < f.least
	for p, got := range f.got {
		if _, next, err := g.host.store.Bounds(p); err == nil && next > got.From {
			fits = false
		}
	}
	if fits && f.phase != fetchPages {
		fits = g.findMissing() == nil
	}
	if !fits {
		g.refetch()
	}
	return fits
}

// fetchSource returns the node to ask: the leader first, then the other members in turn.
func (g *Group) fetchSource(turn int) record.NodeID {
	sources := []record.NodeID{g.lead}
	if g.lead == 0 {
		sources[0] = MemberID(g.fetch.offer.GetFrom()).Node()
	}
	for _, v := range atomicptr.Load(&g.status).Voters {
		if v != sources[0] && v != g.host.node {
			sources = append(sources, v)
		}
	}
	return sources[turn%len(sources)]
}

// askSnapshot requests the next pages or records.
func (g *Group) askSnapshot() {
	f := g.fetch
	if f.asked || f.adding || !g.host.moves.ready(g.host.clock.Mono()) {
		return
	}
	if !g.hasRoom(false) && g.starve(f.least) {
		return // the fetch continues once there is room
	}
	m := &SnapshotMessage{At: f.at, Least: f.least}
	switch f.phase {
	case fetchPages:
		m.Kind, m.After = WantPages, f.after
	case fetchData:
		m.Kind, m.From, m.Range = WantData, f.missing[0].From, f.missing[0]
	default:
		return
	}
	f.asked, f.ticks = true, 0
	g.host.send(g.fetchSource(f.turn), Message{Group: g.id, Snapshot: m})
}

// takePages handles a SendPages and schedules the write.
func (g *Group) takePages(from record.NodeID, m *SnapshotMessage) {
	f := g.fetch
	if f == nil || f.phase != fetchPages || f.adding || m.At < f.least {
		return
	}
	if m.At != f.at && len(m.After) == 0 {
		// The sender has switched to another checkpoint.
		f.at, f.term, f.conf, f.after = m.At, m.Term, m.Conf, nil
	}
	if m.At != f.at || !bytes.Equal(m.After, f.after) {
		return // late or duplicate
	}
	f.asked = false
	if sumPages(m.Pages) != m.Sum {
		g.badPart(from, errSum)
		return
	}
	f.adding = true
	g.host.moves.spent((&Message{Snapshot: m}).Size())
	g.host.work.add(func() {
		if len(m.After) == 0 {
			f.into.DropPages() // they belong to another checkpoint
		}
		err := f.into.AddPages(m.Pages)
		var needed []Range
		var refused error
		if err == nil && m.Last {
			needed, refused = g.sm.SnapshotRanges(f.into.Pages)
		}
		g.fetchWork(f, err, func() { g.addedPages(from, m, needed, refused) })
	})
}

// addedPages continues the fetch after pages were written. After the last pages, the last two
// arguments are the results of StateMachine.SnapshotRanges.
func (g *Group) addedPages(from record.NodeID, m *SnapshotMessage, needed []Range, err error) {
	f := g.fetch
	g.countCopied((&Message{Snapshot: m}).Size())
	f.adding = false
	switch {
	case m.At != f.at: // a later snapshot was offered during the write
	case !m.Last:
		if n := len(m.Pages); n > 0 {
			f.after = bytes.Clone(m.Pages[n-1].Key)
		}
	default:
		f.needed = needed
		if err == nil {
			err = g.findMissing()
		}
		if err != nil {
			g.badPart(from, err)
			f.restart()
			return
		}
	}
	g.askSnapshot()
}

var (
	errSum    = errors.New("the checksum does not match")
	errRange  = errors.New("the records are outside the requested range")
	errCutGap = errors.New("the snapshot has no valid member list")
)

// badPart logs an invalid part of a snapshot and switches to another source.
func (g *Group) badPart(from record.NodeID, err error) {
	g.host.logger.Error("part of a snapshot is refused", "group", uint32(g.id), "from", uint64(from), "err", err)
	g.fetch.asked = false
	g.fetch.turn++
}

// findMissing computes which of the records that the snapshot references are not stored
// locally.
func (g *Group) findMissing() error {
	f := g.fetch
	if _, err := parseCutMeta(f.conf); err != nil {
		return fmt.Errorf("%w: %w", errCutGap, err)
	}
	f.missing = nil
	for _, r := range f.needed {
		_, next, err := g.host.store.Bounds(r.Partition)
		if err != nil && !errors.Is(err, store.ErrNoPartition) {
			return err
		}
		have := max(next, f.got[r.Partition].Next)
		if r.Tiered && have < r.From {
			f.skipTiered(r.Partition, r.From)
		}
		if from := max(r.From, have); from < r.Next {
			f.missing = append(f.missing, Range{Partition: r.Partition, From: from, Next: r.Next})
		}
	}
	f.phase, f.turn = fetchData, 0
	if len(f.missing) == 0 {
		f.phase = fetchWait
	}
	return nil
}

// skipTiered notes that the snapshot will lack some of a partition's records below an offset.
func (f *fetch) skipTiered(p record.PartitionID, below record.Offset) {
	if !fault.On(fault.GapAfterSnapshot) {
		f.localStarts[p] = max(f.localStarts[p], below)
	}
}

// takeData handles a SendData message and schedules the write.
func (g *Group) takeData(from record.NodeID, m *SnapshotMessage) {
	f := g.fetch
	if f == nil || f.phase != fetchData || f.adding || len(f.missing) == 0 || m.At != f.at ||
		m.Range.Partition != f.missing[0].Partition || m.From != f.missing[0].From {
		return
	}
	f.asked = false
	if err := m.check(f.missing[0]); err != nil {
		g.badPart(from, err)
		return
	}
	f.adding = true
	g.host.work.add(func() {
		var err error
		for i := 0; i < len(m.Runs) && err == nil; i++ {
			err = f.into.Add(m.Runs[i], m.Body)
		}
		g.fetchWork(f, err, func() { g.added(m) })
	})
}

// fetchWork continues a fetch on the loop after a background job. An error that is not fatal to
// the store restarts the fetch.
func (g *Group) fetchWork(f *fetch, err error, then func()) {
	if errors.Is(err, store.ErrDead) {
		g.host.fail(fmt.Errorf("storing a snapshot of group %d: %w", g.id, err))
		return
	}
	g.loop.call(g, func() {
		switch {
		case g.fetch != f || g.stopped:
		case err != nil:
			g.host.logger.Warn("restarting a snapshot transfer", "group", uint32(g.id), "err", err)
			f.phase = fetchPages
			g.refetch()
		default:
			then()
		}
	})
}

// check validates received records against the requested range.
func (m *SnapshotMessage) check(want Range) error {
	if crc32.Checksum(m.Body, castagnoli) != m.Sum {
		return errSum
	}
	at, pos := want.From, uint32(0)
	for i := range m.Runs {
		r := &m.Runs[i]
		if r.Partition != want.Partition || r.Pos != pos || uint64(r.Pos)+uint64(r.Len) > uint64(len(m.Body)) {
			return errRange
		}
		err := record.Walk(m.Body[r.Pos:r.Pos+r.Len], func(batch []byte, h record.Header) error {
			if h.BaseOffset < r.Base || h.LastOffset() > r.Last {
				return errRange
			}
			_, err := record.Validate(batch, record.Checks{})
			return err
		})
		if err != nil {
			return err
		}
		if r.Last < at {
			return errRange
		}
		at, pos = r.Last+1, r.Pos+r.Len
	}
	if at > m.Range.Next || m.Range.Next > want.Next || m.Range.Next <= want.From {
		return errRange
	}
	return nil
}

// added continues the fetch after records were written.
func (g *Group) added(m *SnapshotMessage) {
	f := g.fetch
	f.adding = false
	g.host.moves.spent(len(m.Body))
	g.countCopied(len(m.Body))
	done := Range{Partition: m.Range.Partition, From: m.From, Next: m.Range.Next}
	// The source may have evicted beyond the snapshot's end, but the log supplies those records.
	if local := min(record.Offset(m.Least), done.Next); local > done.From {
		f.skipTiered(done.Partition, local)
	}
	if got := f.got[done.Partition]; got.Next > 0 {
		done.From = got.From
	}
	f.got[done.Partition], f.gotAt = done, max(f.gotAt, m.At)
	if f.phase == fetchData && f.missing[0].Partition == done.Partition && f.missing[0].From == m.From {
		f.missing[0].From = done.Next
		if f.missing[0].From >= f.missing[0].Next {
			f.missing = f.missing[1:]
		}
		if len(f.missing) == 0 {
			f.phase = fetchWait
		}
	}
	g.askSnapshot()
}

func (g *Group) countCopied(bytes int) {
	g.host.fetched.Add(uint64(bytes))
	g.copied.Add(int64(bytes))
}

// Copied returns how many bytes of a snapshot this member has received and not yet installed.
func (g *Group) Copied() int64 { return g.copied.Load() }

// tryInstall makes a complete snapshot durable once the group has no writes in flight. It is
// called when Raft has no Ready pending.
func (g *Group) tryInstall() {
	f := g.fetch
	if f == nil || f.phase != fetchWait || g.writing > 0 || g.cut.pending || f.applied != g.Applied() {
		return
	}
	if g.logHolds(f.at, f.term) {
		g.abandonFetch()
		g.stepRaft(f.offer)
		return
	}
	conf, err := asSelf(f.conf, g.self, g.markAt(f.at))
	if err != nil { // findMissing has already validated f.conf
		g.refetch()
		return
	}
	f.phase = fetchCommit
	g.reads.end(ErrUnknown)
	cut := store.GroupCut{Group: g.id, Applied: f.at, Term: f.term, Conf: conf, CompactTo: f.at}
	localStarts := maps.Clone(f.localStarts)
	g.host.work.add(func() {
		for p, o := range localStarts {
			f.into.SetLocalStart(p, o)
		}
		g.fetchWork(f, f.into.Commit(cut), g.install)
	})
}

// install restarts the group from the snapshot that the store now holds, and passes the MsgSnap
// to Raft.
func (g *Group) install() {
	f := g.fetch
	g.fetch = nil
	g.cut = groupCut{durable: f.at, compacted: f.at}
	if err := g.start(); err != nil {
		g.host.fail(fmt.Errorf("starting group %d from a snapshot: %w", g.id, err))
		g.loop.stop()
		return
	}
	g.discardUnneeded(f)
	g.host.installed.Add(1)
	g.copied.Store(0)
	g.membersChanged()
	g.stepRaft(f.offer)
}

// discardUnneeded frees the records that were fetched for an earlier checkpoint, of partitions that
// are empty or deleted in the installed one. The state machine may never have known such a partition,
// and then cannot drop it. If the installed checkpoint is the earlier one, the log deletes them.
func (g *Group) discardUnneeded(f *fetch) {
	if f.at < f.gotAt {
		return
	}
	for _, r := range f.needed {
		delete(f.got, r.Partition)
	}
	for _, p := range slices.Sorted(maps.Keys(f.got)) {
		g.host.store.SetLogStart(g.id, 0, p, store.AllPriorities, f.got[p].Next)
	}
}

// The type pace limits the combined rate at which a node's groups fetch data.
type pace struct {
	rate int64 // bytes per second

	mu   sync.Mutex
	left int64 // remaining budget in bytes; negative if overdrawn
	at   time.Duration
}

// ready reports whether more may be fetched at a moment of monotonic time.
func (p *pace) ready(mono time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	most := p.rate / int64(time.Second/tickInterval)
	if elapsed := min(mono-p.at, time.Minute); elapsed > 0 {
		p.left, p.at = min(p.left+int64(elapsed/time.Microsecond)*p.rate/int64(time.Second/time.Microsecond), most), mono
	}
	return p.left > 0
}

func (p *pace) spent(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.left -= int64(bytes)
}
