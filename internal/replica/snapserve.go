package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file is the sending side of a snapshot. A leader that has compacted the entries that a
// member needs offers it the durable checkpoint with Raft's MsgSnap; the member's host holds
// that message back and requests pages and data. Answering reads the disk, so it runs on the
// work queue, not on the loops.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// offer is a snapshot that this leader has offered to a member. Raft sends that member nothing
// else until the member has installed the snapshot, or the offer is withdrawn.
type offer struct {
	to   MemberID
	idle int // ticks without a sign that it is being fetched
}

// offer notes that Raft offers a snapshot.
func (g *Group) offer(m *raftpb.Message) {
	to := MemberID(m.GetTo())
	g.signOfLife(to.Node())
	for i := range g.offers {
		if g.offers[i].to == to {
			return
		}
	}
	g.offers = append(g.offers, offer{to: to})
}

// signOfLife notes that a member is fetching the snapshot it was offered.
func (g *Group) signOfLife(from record.NodeID) {
	for i := range g.offers {
		if g.offers[i].to.Node() == from {
			g.offers[i].idle = 0
		}
	}
}

// tickOffers withdraws idle offers, so that Raft retries.
func (g *Group) tickOffers() {
	if len(g.offers) == 0 {
		return
	}
	kept := g.offers[:0]
	for _, o := range g.offers {
		o.idle++
		if !g.snapshotting(o.to) {
			continue
		}
		if o.idle >= snapshotIdleTicks {
			g.node.ReportSnapshot(uint64(o.to), raft.SnapshotFailure)
			continue
		}
		kept = append(kept, o)
	}
	g.offers = kept
}

// snapshotting reports whether Raft waits for a member to take a snapshot.
func (g *Group) snapshotting(id MemberID) (yes bool) {
	g.node.WithProgress(func(i uint64, _ raft.ProgressType, p tracker.Progress) {
		if i == uint64(id) {
			yes = p.State == tracker.StateSnapshot
		}
	})
	return yes
}

// receiveSnapshot dispatches a SnapshotMessage by kind.
func (g *Group) receiveSnapshot(from record.NodeID, m *SnapshotMessage) {
	switch m.Kind {
	case WantPages:
		g.signOfLife(from)
		if g.cut.durable >= m.Least {
			g.host.work.addIfFew(func() { g.host.pages.serve(g, from, m) })
		} else if g.isLeader && g.Applied() >= m.Least {
			// A former leader has offered a later checkpoint than this one has. That replica may be
			// gone, and an idle node never takes a checkpoint by itself.
			g.host.startCut()
		}
	case WantData:
		g.signOfLife(from)
		if g.Applied() >= m.At && !g.marked() {
			g.host.work.addIfFew(func() { g.serveData(from, m) })
		}
	case Fetching:
		g.signOfLife(from)
	case SendPages:
		g.takePages(from, m)
	case SendData:
		g.takeData(from, m)
	case WantRepair:
		if !g.marked() {
			g.host.work.addIfFew(func() { g.host.repairs.serve(g, from, m) })
		}
	case SendRepair:
		g.host.work.add(func() { g.host.repairs.take(g, from, m) })
	case WantRetained:
		g.serveRetained(from)
	case SendRetained:
		g.takeRetained(from, m)
	}
}

// pageSessions are the checkpoints that other members are reading, each pinned at its
// index. The host's work queue owns them.
type pageSessions struct {
	open  []*pageSession // least recently used first
	count atomic.Int32   // len(open)
}

type pageSession struct {
	group record.ShardID
	to    record.NodeID
	at    record.Index
	term  record.Term
	conf  []byte
	after []byte // the last key sent
	ahead *store.Page
	next  func() (store.Page, error, bool)
	stop  func()
	used  time.Duration
}

// serve answers a WantPages. The work queue runs one job at a time, so no checkpoint is written
// between asking the store for its index and opening its pages.
func (s *pageSessions) serve(g *Group, to record.NodeID, m *SnapshotMessage) {
	mono := g.host.clock.Mono()
	p := s.find(g.id, to, m)
	if p == nil {
		p = openPages(g, to, m)
		if p == nil {
			return
		}
		s.add(p)
	}
	p.used = mono
	answer := &SnapshotMessage{Kind: SendPages, At: p.at, Term: p.term, Conf: p.conf, After: p.after}
	if err := p.fill(answer, g.host.tune.pageBytes); err != nil {
		s.close(len(s.open) - 1)
		g.cannotServe(to, err)
		return
	}
	if answer.Last {
		s.close(len(s.open) - 1)
	}
	g.host.send(to, Message{Group: g.id, Snapshot: answer})
}

// find returns the member's session if it is at the requested position, and marks it
// most recently used. A session at another position is closed.
func (s *pageSessions) find(g record.ShardID, to record.NodeID, m *SnapshotMessage) *pageSession {
	for i, p := range s.open {
		if p.group != g || p.to != to {
			continue
		}
		if p.at != m.At || !bytes.Equal(p.after, m.After) {
			s.close(i)
			return nil
		}
		s.open = append(append(s.open[:i], s.open[i+1:]...), p)
		return p
	}
	return nil
}

// add registers a session, evicting the oldest at the limit.
func (s *pageSessions) add(p *pageSession) {
	if len(s.open) >= maxPageSessions {
		s.close(0)
	}
	s.open = append(s.open, p)
	s.count.Add(1)
}

func (s *pageSessions) close(i int) {
	s.open[i].stop()
	s.open = append(s.open[:i], s.open[i+1:]...)
	s.count.Add(-1)
}

func (s *pageSessions) closeAll() {
	for len(s.open) > 0 {
		s.close(0)
	}
}

// expire schedules the closing of idle sessions.
func (s *pageSessions) expire(h *Host) {
	if s.count.Load() == 0 {
		return
	}
	h.work.add(func() {
		for len(s.open) > 0 && h.clock.Mono()-s.open[0].used > pageSessionIdle {
			s.close(0)
		}
	})
}

// openPages opens the durable checkpoint of a group; nil if it is too old or dropped.
func openPages(g *Group, to record.NodeID, m *SnapshotMessage) *pageSession {
	at, term, conf, ok := g.host.store.Applied(g.id)
	if !ok || at < m.Least || g.Dropped() {
		return nil
	}
	p := &pageSession{group: g.id, to: to, at: at, term: term, conf: conf}
	p.next, p.stop = iter.Pull2(func(yield func(store.Page, error) bool) {
		err := g.host.store.LoadPages(g.id, func(key, value []byte) error {
			if at == m.At && bytes.Compare(key, m.After) <= 0 {
				return nil // the member has it from an earlier session
			}
			if !yield(store.Page{Key: bytes.Clone(key), Value: bytes.Clone(value)}, nil) {
				return errStopPages
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopPages) {
			yield(store.Page{}, err)
		}
	})
	if at == m.At {
		p.after = m.After
	}
	return p
}

var errStopPages = errors.New("no more pages are wanted")

// fill adds the next pages to an answer, up to about limit bytes.
func (p *pageSession) fill(m *SnapshotMessage, limit int) error {
	for size := 0; ; {
		if p.ahead == nil {
			page, err, ok := p.next()
			if err != nil {
				return err
			}
			if !ok {
				m.Last = true
				break
			}
			p.ahead = &page
		}
		n := len(p.ahead.Key) + len(p.ahead.Value)
		if size > 0 && size+n > limit {
			break
		}
		size += n
		m.Pages = append(m.Pages, *p.ahead)
		p.after, p.ahead = p.ahead.Key, nil
	}
	m.Sum = sumPages(m.Pages)
	return nil
}

func sumPages(pages []store.Page) (sum uint32) {
	for i := range pages {
		sum = crc32.Update(sum, castagnoli, pages[i].Key)
		sum = crc32.Update(sum, castagnoli, pages[i].Value)
	}
	return sum
}

// serveData answers a WantData from the local store. This member has applied at least the
// snapshot's index, so any record that it no longer has was deleted by the log or is in object
// storage, and the receiver does not need it.
func (g *Group) serveData(to record.NodeID, m *SnapshotMessage) {
	answer := &SnapshotMessage{Kind: SendData, At: m.At, From: m.From, Range: m.Range}
	if _, err := g.readData(answer); err != nil {
		g.cannotServe(to, err)
		return
	}
	g.host.send(to, Message{Group: g.id, Snapshot: answer})
}

// cannotServe leaves a request unanswered, so that its sender asks another member.
func (g *Group) cannotServe(to record.NodeID, err error) {
	if !store.IsReported(err) && !g.Dropped() {
		g.host.logger.Error("cannot send part of a snapshot", "group", uint32(g.id), "to", uint64(to), "err", err)
	}
}

// readData reads the intact records of m.Range from m.From on, as many as fit in a message. If
// the first batch fails its checksum, that batch is returned with the error. If records of the
// range are evicted, it sets m.Least to the local log start offset.
func (g *Group) readData(m *SnapshotMessage) (damaged store.DamagedBatch, err error) {
	for {
		// ErrNotLocal means that the local log start offset has risen during the read.
		damaged, err = g.readLocalData(m)
		if g.Dropped() && !fault.On(fault.ServeAfterDrop) { // what is absent then was not deleted
			return store.DamagedBatch{}, NotLeaderError{}
		}
		if !errors.Is(err, store.ErrNotLocal) {
			return damaged, err
		}
	}
}

func (g *Group) readLocalData(m *SnapshotMessage) (damaged store.DamagedBatch, err error) {
	p, until := m.Range.Partition, m.Range.Next
	first, next, err := g.host.store.Bounds(p)
	from := max(m.From, first)
	if local := g.host.store.LocalStart(p); local > m.From { // after Bounds, which skips evicted records
		m.Least, from = record.Index(local), max(from, local)
	}
	if errors.Is(err, store.ErrNoPartition) || err == nil && from >= min(next, until) {
		return damaged, nil
	}
	if err != nil {
		return damaged, err
	}
	result := store.Result{Salvage: true, Once: true}
	defer result.Release()
	if err := g.host.store.Read(&result, p, from, until, snapshotDataBytes, true); err != nil {
		return result.Damaged, err
	}
	buffers := result.Buffers
	for i := range result.Runs {
		var part [][]byte
		part, buffers = split(buffers, int(result.Runs[i].Len))
		if err := m.addRun(result.Runs[i], part); err != nil {
			return damaged, err
		}
	}
	if len(m.Runs) > 0 {
		m.Range.Next = min(until, result.Next)
	}
	m.Sum = crc32.Checksum(m.Body, castagnoli)
	return damaged, nil
}

// split takes the first n bytes off buffers.
func split(buffers [][]byte, n int) (first, rest [][]byte) {
	for len(buffers) > 0 && n >= len(buffers[0]) {
		n -= len(buffers[0])
		first, buffers = append(first, buffers[0]), buffers[1:]
	}
	if n > 0 && len(buffers) > 0 {
		first = append(first, buffers[0][:n])
		buffers = append([][]byte{buffers[0][n:]}, buffers[1:]...)
	}
	return first, buffers
}

// addRun adds the part of a run that was read, as a separate run.
func (m *SnapshotMessage) addRun(run store.Run, buffers [][]byte) error {
	pos := len(m.Body)
	for _, b := range buffers {
		m.Body = append(m.Body, b...)
	}
	base, last, maxTime := record.Offset(-1), record.Offset(-1), int64(record.NoTimestamp)
	err := record.Walk(m.Body[pos:], func(_ []byte, h record.Header) error {
		if base < 0 {
			base = h.BaseOffset
		}
		last, maxTime = h.LastOffset(), max(maxTime, h.MaxTimestamp)
		return nil
	})
	if err != nil {
		return fmt.Errorf("walking over a run of partition %d: %w", run.Partition, err)
	}
	run.FirstID.Seq += uint64(base - run.Base)
	run.Base, run.Last, run.MaxTimestamp = base, last, cmp.Or(maxTime, run.MaxTimestamp)
	run.Pos, run.Len = uint32(pos), uint32(len(m.Body)-pos)
	m.Runs = append(m.Runs, run)
	return nil
}
