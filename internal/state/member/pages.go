package member

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// pageKey identifies a page by its kind and its object's id or hash.
type pageKey struct {
	kind byte
	id   uint64
	hash [32]byte
}

// The kinds of pages, which are part of the checkpoint's format.
const (
	pageRoot       = 'r' // the cluster itself
	pageNode       = 'n' // a node, by id
	pagePlace      = 'p' // where a shard is kept, by its id
	pageRecovery   = 'v' // a shard's last recovery, by its id
	pageInvitation = 'i' // an invitation, by the hash of its secret
)

func (k pageKey) appendTo(dst []byte) []byte {
	dst = append(dst, k.kind)
	switch k.kind {
	case pageNode, pagePlace, pageRecovery:
		return binary.BigEndian.AppendUint64(dst, k.id)
	case pageInvitation:
		return append(dst, k.hash[:]...)
	}
	return dst
}

func parseKey(b []byte) (k pageKey, ok bool) {
	if len(b) == 0 {
		return k, false
	}
	k.kind = b[0]
	switch rest := b[1:]; {
	case k.kind == pageRoot && len(rest) == 0:
		return k, true
	case (k.kind == pageNode || k.kind == pagePlace || k.kind == pageRecovery) && len(rest) == 8:
		k.id = binary.BigEndian.Uint64(rest)
		return k, true
	case k.kind == pageInvitation && len(rest) == len(k.hash):
		copy(k.hash[:], rest)
		return k, true
	}
	return k, false
}

// Freeze captures the current state for a checkpoint.
func (s *State) Freeze() { page.Freeze(s.pages) }

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k pageKey, value []byte) { emit(k.appendTo(nil), value) }) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	dst = append(dst, pageVersion)
	switch now := s.snapshot; k.kind {
	case pageRoot:
		dst = codec.AppendBytes(codec.AppendBytes(dst, now.authority.Certificate), now.authority.Key)
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, now.founder), now.last)
		return codec.AppendUvarint(codec.AppendUvarint(dst, now.revision), now.level), true
	case pageNode:
		if n := now.nodes[record.NodeID(k.id)]; n != nil {
			return n.appendTo(dst), true
		}
		return nil, false
	case pagePlace:
		if p := now.places[record.ShardID(k.id)]; p != nil {
			return p.appendTo(dst), true
		}
		return nil, false
	case pageRecovery:
		return now.recoveries[record.ShardID(k.id)].appendTo(dst), true
	default:
		i, ok := s.snapshot.invitations[k.hash]
		return codec.AppendUvarint(codec.AppendVarint(dst, i.until), i.node), ok
	}
}

func (n *Node) appendTo(dst []byte) []byte {
	dst = n.Info.appendTo(codec.AppendBytes(dst, n.Key))
	dst = codec.AppendVarint(codec.AppendUvarint(dst, n.Incarnation), n.Started)
	dst = codec.AppendBool(codec.AppendUvarint(dst, n.Replaces), n.Retired)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, n.count), n.nonce)
	if n.Gateway || n.Retiring { // the page of any other node keeps its first form
		dst = codec.AppendBool(codec.AppendBool(dst, n.Gateway), n.Retiring)
	}
	return dst
}

func readMember(id record.NodeID, r *codec.Reader) *Node {
	return &Node{
		ID: id, Key: readKey(r), Info: readInfo(r), Incarnation: r.Uvarint(math.MaxUint64),
		Started: record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)), Replaces: readNode(r), Retired: r.Bool(),
		count: r.Uvarint(math.MaxUint64), nonce: r.Uvarint(math.MaxUint64), Gateway: r.Len() > 0 && r.Bool(),
		Retiring: r.Len() > 0 && r.Bool(),
	}
}

func (p *Placement) appendTo(dst []byte) []byte {
	dst = AppendNodes(AppendNodes(codec.AppendUvarint(dst, p.Revision), p.Voters), p.Learners)
	dst = codec.AppendUvarint(AppendNodes(dst, p.former), uint(len(p.again)))
	for _, n := range slices.Sorted(maps.Keys(p.again)) {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, n), p.again[n])
	}
	if p.Leader == 0 && p.Move == (Move{}) && p.Settled == 0 && p.Set == 0 && len(p.leaving) == 0 {
		return dst // the first form of the page
	}
	dst = codec.AppendUvarint(p.Move.appendTo(codec.AppendUvarint(dst, p.Leader)), p.Settled)
	dst = codec.AppendBool(codec.AppendUvarint(dst, p.Set), p.Initial)
	return AppendNodes(AppendNodes(dst, p.settledVoters), p.leaving)
}

func readPlacement(r *codec.Reader) *Placement {
	p := &Placement{
		Revision: uint32(r.Uvarint(math.MaxUint32)),
		Voters:   ReadNodes(r),
		Learners: ReadNodes(r),
		former:   ReadNodes(r),
		again:    map[record.NodeID]uint32{},
	}
	for range r.Count(math.MaxInt32, 2) {
		n := readNode(r)
		p.again[n] = readRevision(r)
	}
	if r.Len() > 0 {
		p.Leader, p.Move, p.Settled, p.Set, p.Initial = readNode(r), readMove(r), readRevision(r), readShard(r), r.Bool()
		p.settledVoters, p.leaving = ReadNodes(r), ReadNodes(r)
	}
	return p
}

// RestorePage takes one page of a checkpoint into a new state, in any order. Key and
// value are not kept.
func (s *State) RestorePage(key, value []byte) error {
	r := codec.NewReader(value)
	k, ok := parseKey(key)
	if v := r.Byte(); !ok || v != pageVersion {
		r.Fail("page %x of version %d", key, v)
	}
	next := s.snapshot
	switch k.kind {
	case pageRoot:
		next.authority = Authority{readKey(&r), readKey(&r)}
		next.founder, next.last = readNode(&r), readNode(&r)
		next.revision, next.level = uint32(r.Uvarint(math.MaxUint32)), uint32(r.Uvarint(math.MaxUint32))
	case pageNode:
		if next.nodes == nil {
			next.nodes = map[record.NodeID]*Node{}
		}
		next.nodes[record.NodeID(k.id)] = readMember(record.NodeID(k.id), &r)
	case pagePlace:
		if next.places == nil {
			next.places = map[record.ShardID]*Placement{}
		}
		next.places[record.ShardID(k.id)] = readPlacement(&r)
	case pageRecovery:
		if next.recoveries == nil {
			next.recoveries = map[record.ShardID]Recovery{}
		}
		next.recoveries[record.ShardID(k.id)] = readRecovery(&r)
	case pageInvitation:
		s.snapshot.invitations[k.hash] = invitation{record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)), readNode(&r)}
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("restoring a page of members: %w", err)
	}
	return nil
}

// Restored ends a restore.
func (s *State) Restored() error {
	if s.snapshot.founder == 0 && len(s.snapshot.nodes) > 0 {
		return fmt.Errorf("restoring members: there are nodes, but no cluster")
	}
	s.snapshot.index()
	return nil
}
