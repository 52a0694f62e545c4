package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// class is a traffic class. Each class has its own connection to a node.
type class uint8

const (
	urgent  class = iota // Raft's votes, heartbeats and answers
	entries              // every MsgApp
	work                 // the broker's messages
	bulk                 // snapshots
	classes
)

// String returns the traffic class's name for logs.
func (l class) String() string { return [...]string{"urgent", "log", "work", "bulk"}[min(l, bulk)] }

// hello opens every connection. It names the dialling node and the node it expects to reach.
type hello struct {
	cluster  [16]byte
	from, to record.NodeID
	class    class
	level    uint32 // highest supported feature level
	// count and nonce identify the dialling process; see member.Start.
	count, nonce uint64
	// session numbers the connections of the process.
	session uint64
	address string // the dialling node's advertised address
	// recovered holds the log positions that the process recovered from its data folder.
	recovered map[record.ShardID]replica.Position
}

// revisionFlag, in the id of a recovered group, marks an entry that holds the position's revision in
// place of its term.
const revisionFlag record.ShardID = 1 << 31

// helloResult is the reply to a hello. The numbers are part of the protocol.
type helloResult uint8

const (
	welcome helloResult = iota
	otherCluster
	otherNode // the address now belongs to another node
	retired
	cloned   // another process of the same node still answers
	outdated // the node's folder lacks entries that it acknowledged
	tooOld   // the node does not support the cluster's feature level
	notNow
	helloResults
)

// Errors that reject a node permanently.
var (
	// ErrRetired: the node was taken out of the cluster.
	ErrRetired = errors.New("this node was retired")
	// ErrCloned: another process runs as the same node.
	ErrCloned = errors.New("another process runs as this node")
	// ErrOutdated: the data folder lacks data that the node has acknowledged.
	ErrOutdated = replica.ErrRolledBack
	// ErrLevel: the cluster has moved to a feature level that only a newer version supports.
	ErrLevel = errors.New("the cluster needs a newer version")
)

var reasons = [helloResults]error{
	otherCluster: errors.New("it belongs to another cluster"),
	otherNode:    errors.New("another node has that address"),
	retired:      ErrRetired, cloned: ErrCloned, outdated: ErrOutdated, tooOld: ErrLevel,
	notNow: errors.New("it is not ready for others yet"),
}

func (h *hello) appendTo(dst []byte) []byte {
	dst = append(append(append(dst, protocolVersion), h.cluster[:]...), byte(h.class))
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, h.from), h.to)
	dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, h.level), h.count), h.nonce)
	dst = codec.AppendBytes(codec.AppendUvarint(dst, h.session), h.address)
	for _, id := range slices.Sorted(maps.Keys(h.recovered)) {
		at := h.recovered[id]
		dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, id), at.Term), at.Index)
		if at.Revision > 0 {
			dst = append(codec.AppendUvarint(codec.AppendUvarint(dst, id|revisionFlag), at.Revision), 0)
		}
	}
	return dst
}

func parseHello(b []byte) (*hello, error) {
	r := codec.NewReader(b)
	if v := r.Byte(); v != protocolVersion {
		r.Fail("hello of version %d", v)
	}
	h := &hello{}
	for i := range h.cluster {
		h.cluster[i] = r.Byte()
	}
	h.class = class(r.Byte())
	if h.class >= classes {
		r.Fail("a connection of kind %d", h.class)
	}
	h.from, h.to = record.NodeID(r.Uvarint(math.MaxUint64)), record.NodeID(r.Uvarint(math.MaxUint64))
	h.level, h.count, h.nonce = uint32(r.Uvarint(math.MaxUint32)), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	h.session, h.address = r.Uvarint(math.MaxUint64), r.String(maxHello)
	h.recovered = map[record.ShardID]replica.Position{}
	for r.Len() > 0 && r.Err() == nil {
		id := record.ShardID(r.Uvarint(math.MaxUint32))
		first, second := r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
		at := h.recovered[id&^revisionFlag]
		if id&revisionFlag != 0 {
			at.Revision = uint32(min(first, math.MaxUint32))
		} else {
			at.Term, at.Index = record.Term(first), record.Index(second)
		}
		h.recovered[id&^revisionFlag] = at
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("reading who dials: %w", err)
	}
	return h, nil
}

// writeBlock writes b with a length prefix, in a single write.
func writeBlock(w io.Writer, b []byte) error {
	_, err := w.Write(append(binary.LittleEndian.AppendUint32(make([]byte, 0, 4+len(b)), uint32(len(b))), b...))
	if err != nil {
		return fmt.Errorf("writing to a node: %w", err)
	}
	return nil
}

// readBlock reads a block written by writeBlock, of at most limit bytes. It allocates memory
// only as the bytes arrive.
func readBlock(r io.Reader, limit int64) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, fmt.Errorf("reading from a node: %w", err)
	}
	n := int64(binary.LittleEndian.Uint32(length[:]))
	if n > limit {
		return nil, fmt.Errorf("%w: %d bytes announced, %d allowed", codec.ErrMalformed, n, limit)
	}
	b, err := io.ReadAll(io.LimitReader(r, n))
	if err == nil && int64(len(b)) < n {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, fmt.Errorf("reading from a node: %w", err)
	}
	return b, nil
}
