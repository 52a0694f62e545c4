package replica

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file reuses the memory of large replicated entries (ADR 3). A leader encodes such an entry
// into a Buffer, and a follower receives it into one. Raft, the WAL and the transport all use those
// bytes. The group holds a reference until it has applied the entry, and each message holds one until
// it is sent. Wherever that is in doubt, a reference is not released, and the garbage collector frees
// the buffer.

// Buffer is reference-counted memory for one entry.
type Buffer struct {
	// B must not be used after Release.
	B    []byte
	refs atomic.Int32
}

// MaxBuffer is the size of the largest Buffer, in bytes.
const MaxBuffer = 4 << 20

// buffers has a pool for each size class. There are four classes for each power of two.
var buffers [4 * 23]sync.Pool

// sizeClass returns the smallest class that holds n bytes, and its size.
func sizeClass(n int) (class, size int) {
	n = max(n, 8) - 1
	shift := bits.Len(uint(n)) - 3
	return 4*shift + n>>shift - 4, (n>>shift + 1) << shift
}

// NewBuffer returns n arbitrary bytes, at most MaxBuffer, with one reference.
func NewBuffer(n int) *Buffer {
	class, size := sizeClass(n)
	var b *Buffer
	for larger := class; b == nil && larger <= class+4; larger++ {
		b, _ = buffers[larger].Get().(*Buffer)
	}
	if b == nil {
		b = &Buffer{B: make([]byte, size)}
	}
	b.B = b.B[:n]
	b.refs.Store(1)
	return b
}

// Release drops a reference. b may be nil. Any goroutine may call it.
func (b *Buffer) Release() {
	if b == nil {
		return
	}
	switch refs := b.refs.Add(-1); {
	case refs < 0:
		panic("replica: a buffer is released more often than it was held")
	case refs == 0:
		if class, size := sizeClass(cap(b.B)); size == cap(b.B) && size <= MaxBuffer {
			b.B[0] = poison
			buffers[class].Put(b)
		}
	}
}

// pooledEntries are a group's entries in Buffers.
type pooledEntries struct {
	// proposed holds the entries for which Raft has only a placeholder so far.
	proposed []*Buffer
	// held is sorted by index.
	held []pooledEntry
}

type pooledEntry struct {
	entry  *raftpb.Entry
	buffer *Buffer
	unused bool // the entry is applied, and the state machine has kept none of it
}

// placeholder is proposed instead of a pooled entry, because Raft copies what it is given. The next
// Ready exposes Raft's own entry, whose data is then replaced. No real entry is this short.
var placeholder = []byte{poison}

func isPlaceholder(e *raftpb.Entry) bool {
	return len(e.GetData()) == len(placeholder) && e.GetType() == raftpb.EntryNormal
}

// mayPool reports whether an entry of about the given size should be encoded into a Buffer. Raft
// counts only the placeholder toward a follower's bytes in flight, so no follower may lag far.
func (g *Group) mayPool(bytes int) bool {
	if g.node == nil || bytes < g.host.tune.lightBytes()/2 || bytes > MaxBuffer/2 {
		return false
	}
	near := true
	g.node.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) {
		near = near && (pr.State != tracker.StateReplicate || pr.Next-pr.Match <= maxPooledLag)
	})
	return near
}

// fillPlaceholders gives the entries that Raft has just appended their data. Raft does not promise to
// share them with its log and its messages, so TestRaftSharesTheEntriesOfAReady checks that.
func (p *pooledEntries) fillPlaceholders(entries []*raftpb.Entry) error {
	if len(p.proposed) == 0 {
		return nil
	}
	filled := 0
	for _, e := range entries {
		if isPlaceholder(e) && filled < len(p.proposed) {
			e.Data = slices.Clip(p.proposed[filled].B)
			p.track(e, p.proposed[filled])
			filled++
		}
	}
	if filled < len(p.proposed) {
		return &raftPanic{"a proposed entry is missing from the log"}
	}
	clear(p.proposed)
	p.proposed = p.proposed[:0]
	return nil
}

// track takes over a reference to the buffer that holds an entry.
func (p *pooledEntries) track(e *raftpb.Entry, b *Buffer) {
	if n := len(p.held); n < maxPooledEntries && (n == 0 || p.held[n-1].entry.GetIndex() < e.GetIndex()) {
		p.held = append(p.held, pooledEntry{entry: e, buffer: b})
	}
}

// received takes over the buffer of an append that Raft is about to step.
func (g *Group) received(m *Message) {
	if entries := m.Raft.GetEntries(); m.Buffer != nil && len(entries) == 1 && entries[0].GetIndex() > uint64(g.Applied()) {
		g.pooled.track(entries[0], m.Buffer)
	}
}

// share adds a reference to each pooled entry of a message. It returns the buffer that the transport
// may release, which a message with several entries does not have.
func (p *pooledEntries) share(m *raftpb.Message) (only *Buffer) {
	if m.GetType() != raftpb.MsgApp {
		return nil
	}
	entries := m.GetEntries()
	for _, e := range entries {
		if isPlaceholder(e) {
			panic(&raftPanic{"an entry is sent without its data"})
		}
		if x := p.find(e); x != nil {
			x.buffer.refs.Add(1)
			if len(entries) == 1 {
				only = x.buffer
			}
		}
	}
	return only
}

// noteApplied marks the buffer of an entry that has just been applied, and is thus durable, as unused.
func (g *Group) noteApplied(e *raftpb.Entry) {
	if x := g.pooled.find(e); x != nil && e.GetType() == raftpb.EntryNormal {
		r, ok := g.sm.(Retainer)
		x.unused = ok && !r.Retains()
	}
}

// release forgets the entries up to an applied index. Raft must have no Ready pending, whose messages
// could refer to them.
func (p *pooledEntries) release(applied record.Index) {
	n := 0
	for ; n < len(p.held) && p.held[n].entry.GetIndex() <= uint64(applied); n++ {
		if p.held[n].unused {
			p.held[n].buffer.Release()
		}
	}
	p.held = slices.Delete(p.held, 0, n)
}

// find returns nil unless e is the very entry that is in a buffer.
func (p *pooledEntries) find(e *raftpb.Entry) *pooledEntry {
	for i := range p.held {
		if p.held[i].entry == e {
			return &p.held[i]
		}
	}
	return nil
}
