package exec

import (
	"encoding/binary"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// The first byte of a node of a joinBuffer.
const (
	// nodeLeaf is followed by rows in the order of their timestamps.
	nodeLeaf = iota
	// nodeBranch is followed by a bit for each child that exists.
	nodeBranch
	// nodeRun stands for one ms, and is followed by the number of its rows. Each has its own entry.
	nodeRun
)

const (
	// leafBytes is the size beyond which a leaf with several rows is split.
	leafBytes = 512
	// branchBits is the number of a timestamp's bits that choose a branch's child.
	branchBits = 6
	// runRowTag takes the place of a node's span in the key of a run's row.
	runRowTag = 0xff
)

// joinBuffer holds the rows of one side of a join of two streams.
//
// A key's rows in one time bucket are a tree. For most keys that is a single leaf, and so one entry
// of the state. A leaf that grows too large becomes a branch, whose children divide its time:
//
//	branch [0, 4096) --+-- leaf [0, 64)       rows at 3, 3, 40
//	                   +-- branch [64, 128) --+-- leaf [70, 71)   a row at 70
//	                                          +-- run [99, 100)   row 0, row 1, ... row 5000
//
// So however many rows a key has, and in whatever order they come, adding one rewrites little, and a
// search reads little besides its matches.
type joinBuffer struct {
	buckets *store.Buckets
	// span is that of a bucket: the bucket of a timestamp is timestamp >> span.
	span uint

	// entryKey and value are buffers. splitting has one for each depth of the tree.
	entryKey, value []byte
	splitting       [maxBucketSpan/branchBits + 2][]byte
}

// bufferNode names the node for a key's rows from start up to start + 1<<span.
type bufferNode struct {
	key   []byte
	start int64
	span  uint
}

func (n bufferNode) childSpan() uint { return n.span - min(n.span, branchBits) }

// childAt returns the number of the child that a timestamp in the node belongs to.
func (n bufferNode) childAt(time int64) int { return int((time - n.start) >> n.childSpan()) }

func (n bufferNode) child(number int) bufferNode {
	return bufferNode{key: n.key, start: n.start + int64(number)<<n.childSpan(), span: n.childSpan()}
}

// keyOf returns the key of a node's entry in its bucket, which is valid until the next call.
func (f *joinBuffer) keyOf(n bufferNode) []byte {
	if n.span == f.span {
		return n.key
	}
	f.entryKey = binary.AppendUvarint(append(append(f.entryKey[:0], n.key...), byte(n.span)), uint64(n.start&(1<<f.span-1)))
	return f.entryKey
}

// runRowKey is keyOf for a row of a run.
func (f *joinBuffer) runRowKey(n bufferNode, index uint64) []byte {
	f.entryKey = binary.AppendUvarint(append(append(f.entryKey[:0], n.key...), runRowTag), uint64(n.start&(1<<f.span-1)))
	f.entryKey = binary.AppendUvarint(f.entryKey, index)
	return f.entryKey
}

// load returns a node's kind and the bytes after that. A node that does not exist is an empty leaf.
func (f *joinBuffer) load(n bufferNode) (kind byte, body []byte) {
	stored, found := f.buckets.Get(n.start>>f.span, f.keyOf(n))
	if !found {
		return nodeLeaf, nil
	}
	return stored[0], stored[1:]
}

// putNumber stores a branch or a run.
func (f *joinBuffer) putNumber(n bufferNode, kind byte, number uint64) {
	f.value = binary.AppendUvarint(append(f.value[:0], kind), number)
	f.buckets.Put(n.start>>f.span, f.keyOf(n), f.value)
}

// cutLeafRow returns the first row of a leaf's body, and the rows after it.
func (n bufferNode) cutLeafRow(body []byte) (time int64, values, rest []byte) {
	sinceStart, width := binary.Uvarint(body)
	values, rest = cutSized(body[max(width, 0):])
	return n.start + int64(sinceStart), values, rest
}

// add stores a row after the key's other rows with the same timestamp.
func (f *joinBuffer) add(key []byte, time int64, values []byte) {
	f.addBelow(bufferNode{key: key, start: time >> f.span << f.span, span: f.span}, 0, time, values)
}

func (f *joinBuffer) addBelow(n bufferNode, depth int, time int64, values []byte) {
	switch kind, body := f.load(n); {
	case kind == nodeBranch:
		children, _ := binary.Uvarint(body)
		child := n.childAt(time)
		if children&(1<<child) == 0 {
			f.putNumber(n, nodeBranch, children|1<<child)
		}
		f.addBelow(n.child(child), depth+1, time, values)

	case kind == nodeRun:
		rows, _ := binary.Uvarint(body)
		f.putNumber(n, nodeRun, rows+1)
		f.buckets.Put(n.start>>f.span, f.runRowKey(n, rows), values)

	case len(body) > 0 && len(body)+len(values) > leafBytes:
		f.split(n, depth, body)
		f.addBelow(n, depth, time, values)

	default:
		later := body
		for len(later) > 0 {
			t, _, rest := n.cutLeafRow(later)
			if t > time {
				break
			}
			later = rest
		}
		f.value = append(append(f.value[:0], nodeLeaf), body[:len(body)-len(later)]...)
		f.value = append(codec.AppendBytes(binary.AppendUvarint(f.value, uint64(time-n.start)), values), later...)
		f.buckets.Put(n.start>>f.span, f.keyOf(n), f.value)
	}
}

// split turns a leaf into a branch, or into a run if its time cannot be divided.
func (f *joinBuffer) split(n bufferNode, depth int, body []byte) {
	f.splitting[depth] = append(f.splitting[depth][:0], body...)
	if n.span == 0 {
		f.putNumber(n, nodeRun, 0)
	} else {
		f.putNumber(n, nodeBranch, 0)
	}
	for rest := f.splitting[depth]; len(rest) > 0; {
		time, values, after := n.cutLeafRow(rest)
		f.addBelow(n, depth, time, values)
		rest = after
	}
}

// bufferRange is the rest of a search: the rows from the timestamp from up to and including to,
// except for the first skip rows at from.
type bufferRange struct {
	from, to int64
	skip     uint64
}

// passed moves the range beyond its first row, which has the given timestamp.
func (r *bufferRange) passed(time int64) {
	if time > r.from {
		r.from, r.skip = time, 0
	}
	r.skip++
}

// search calls visit for a key's rows in a range, by timestamp, and reports whether it has visited
// all. If visit returns false, r is left to begin with that row. visit must not change the buffer.
func (f *joinBuffer) search(key []byte, r *bufferRange, visit func(time int64, values []byte) bool) (done bool) {
	for bucket, found := f.buckets.First(r.from >> f.span); found && bucket <= r.to>>f.span; bucket, found = f.buckets.First(bucket + 1) {
		if !f.searchBelow(bufferNode{key: key, start: bucket << f.span, span: f.span}, r, visit) {
			return false
		}
	}
	return true
}

func (f *joinBuffer) searchBelow(n bufferNode, r *bufferRange, visit func(time int64, values []byte) bool) (done bool) {
	kind, body := f.load(n)
	if kind == nodeLeaf {
		return n.searchLeaf(body, r, visit)
	}
	number, _ := binary.Uvarint(body)
	if kind == nodeRun {
		if n.start > r.from {
			r.from, r.skip = n.start, 0
		}
		for ; r.skip < number; r.skip++ {
			if values, _ := f.buckets.Get(n.start>>f.span, f.runRowKey(n, r.skip)); !visit(n.start, values) {
				return false
			}
		}
		return true
	}
	first := n.childAt(max(r.from, n.start))
	for children := number >> first << first; children != 0; children &= children - 1 {
		child := n.child(bits.TrailingZeros64(children))
		if child.start > r.to {
			break
		}
		if !f.searchBelow(child, r, visit) {
			return false
		}
	}
	return true
}

func (n bufferNode) searchLeaf(body []byte, r *bufferRange, visit func(time int64, values []byte) bool) (done bool) {
	for from, skip := r.from, r.skip; len(body) > 0; {
		time, values, rest := n.cutLeafRow(body)
		body = rest
		switch {
		case time < from:
		case time > r.to:
			return true
		case time == from && skip > 0:
			skip--
		case visit(time, values):
			r.passed(time)
		default:
			return false
		}
	}
	return true
}
