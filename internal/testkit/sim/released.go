package sim

import (
	"encoding/binary"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// An old program is today's program with a lower membership.Environment.Level. It would understand
// newer commands and messages, so this file checks that none is sent while such a program may run.

// released is what the previous release understands. Anything that it does not list counts as newer, so a new
// command or message is checked without a change here.
var released = struct {
	// commands has the first bytes of each kind's commands, or nil for a kind without a tag.
	commands map[shard.Kind][]byte
	// messages has the first bytes of the messages outside Raft.
	messages     []byte
	lastSnapshot replica.SnapshotKind
	lastQuery    shard.QueryKind
}{
	commands: map[shard.Kind][]byte{
		shard.KindAppend: nil, shard.KindMark: nil, shard.KindMove: nil, shard.KindSchedule: nil, shard.KindSequenced: nil, shard.KindBundle: nil,
		shard.KindCountedMove: nil, shard.KindClaim: nil, shard.KindGuarded: nil,
		shard.KindTopic: tagsTo(3, 5, 6, 14, 23, 40, 60, 61, 62), shard.KindGroup: tagsTo(23),
		shard.KindCatalog: tagsTo(12, 14, 20, 21, 22, 23, 24, 40, 41, 42, 50, 51, 52, 53, 54, 55), shard.KindTxn: tagsTo(6),
		shard.KindLease: tagsTo(5), shard.KindRedisStream: tagsTo(17), shard.KindItem: tagsTo(10), shard.KindShare: tagsTo(8),
		shard.KindRoute: tagsTo(16), shard.KindAccess: tagsTo(21), shard.KindParameter: tagsTo(3), shard.KindMember: tagsTo(16, 20),
		shard.KindSetting: tagsTo(1), shard.KindTask: tagsTo(7), shard.KindTier: tagsTo(4), shard.KindMirror: tagsTo(4),
		shard.KindSubject: tagsTo(6), shard.KindJob: tagsTo(9), shard.KindRelation: tagsTo(1), shard.KindTierLocation: tagsTo(4),
		shard.KindBackup: tagsTo(6), shard.KindUnroutable: tagsTo(1), shard.KindIntent: tagsTo(5),
	},
	messages:     tagsTo(8, 16, 17, 18, 19, 20, 24, 25, 26, 32, 40, 41, 42, 43, 44, 45, 46, 48, 49, 56, 57, 58, 59, 64, 65),
	lastSnapshot: replica.SendRetained,
	lastQuery:    shard.QueryMQTT,
}

// tagsTo returns the tags from 1 to last, and the others.
func tagsTo(last byte, others ...byte) []byte {
	for tag := range last {
		others = append(others, tag+1)
	}
	return others
}

// oldLevel returns the logged feature level, and whether it is below the highest.
func (p *process) oldLevel() (level uint32, old bool) {
	level = p.n.w.roster.latest.FeatureLevel()
	if p.broker != nil {
		level = max(level, p.broker.FeatureLevel())
	}
	return level, level < memberstate.HighestLevel
}

// checkOldLevel fails the run if a replica's message has anything of a level that is not logged yet.
func (p *process) checkOldLevel(m *replica.Message) {
	level, old := p.oldLevel()
	if !old {
		return
	}
	w := p.n.w
	if m.Snapshot != nil && m.Snapshot.Kind > released.lastSnapshot {
		w.fail("node %d sends a snapshot message of kind %d at level %d", p.n.id, m.Snapshot.Kind, level)
	}
	const fixedSize, extendedVersion, extensions, flags = 10, 2, 3, 0x81 // see docs/format/replica.md
	for _, e := range m.Raft.GetEntries() {
		data := e.GetData()
		if e.GetType() != raftpb.EntryNormal || len(data) < fixedSize {
			continue
		}
		if data[0] > extendedVersion || data[1]&^flags != 0 {
			w.fail("node %d logs an entry of version %d with flags %#x at level %d", p.n.id, data[0], data[1], level)
		}
		body := data[fixedSize:]
		for i := 0; data[0] == extendedVersion && i < extensions; i++ {
			_, size := binary.Varint(body)
			body = body[size:]
		}
		if len(body) > 0 {
			p.checkOldCommands(level, body)
		}
	}
}

func (p *process) checkOldCommands(level uint32, data []byte) {
	body, err := shard.OpenBody(data)
	for err == nil && body.More() {
		var kind shard.Kind
		var payload []byte
		if kind, payload, err = body.Next(); err != nil {
			break
		}
		tags, known := released.commands[kind]
		switch {
		case !known || tags != nil && len(payload) > 0 && !slices.Contains(tags, payload[0]):
			p.n.w.fail("node %d logs a command of kind %d, %x, at level %d", p.n.id, kind, payload[:min(len(payload), 4)], level)
		case kind == shard.KindBundle:
			p.checkOldCommands(level, payload)
		}
	}
	if err != nil {
		p.n.w.fail("node %d sends an entry that cannot be read: %v", p.n.id, err)
	}
}

// checkOldMessage is checkOldLevel for a message outside Raft. A call to a new service passes,
// because an old program answers it with an empty reply.
func (p *process) checkOldMessage(message []byte) {
	const report, query, numbersToKind = 8, 24, 4 // see member.md and queries.md in docs/format
	switch level, old := p.oldLevel(); {
	case !old:
	case !slices.Contains(released.messages, message[0]):
		p.n.w.fail("node %d sends a message of kind %d at level %d", p.n.id, message[0], level)
	case message[0] == report:
		if err := readReleasedReport(message[1:]); err != nil {
			p.n.w.fail("node %d sends a status report at level %d that the previous release refuses: %v", p.n.id, level, err)
		}
	case message[0] == query:
		kind, size := uint64(0), 1
		for range numbersToKind {
			message = message[size:]
			kind, size = binary.Uvarint(message)
		}
		if kind > uint64(released.lastQuery) {
			p.n.w.fail("node %d sends a query of kind %d at level %d", p.n.id, kind, level)
		}
	}
}

// readReleasedReport reads the fields of the previous release's status report, which allows no others.
// Flags and signed numbers can be skipped as uvarints.
func readReleasedReport(body []byte) error {
	r := codec.NewReader(body)
	numbers := func(count int) {
		for range count {
			r.Uvarint(math.MaxUint64)
		}
	}
	list := func(element func()) {
		for range r.Count(math.MaxInt32, 1) {
			element()
		}
	}
	listsOfIDs := func(count int) {
		for range count {
			list(func() { numbers(1) })
		}
	}
	r.Bytes(math.MaxInt32) // the version
	numbers(10 + 4 + 4)    // flags, levels, and times and sizes
	listsOfIDs(4)          // three of peers, and the unreadable shards
	list(func() {          // nodes across a split
		numbers(1)
		r.Bytes(math.MaxInt32)
	})
	list(func() { numbers(2) }) // shards that move to the node
	list(func() {               // groups that it leads
		numbers(6)
		listsOfIDs(3)
	})
	numbers(3)    // starved, slow, and the write time
	list(func() { // loads
		numbers(5)
		list(func() { numbers(2) })
	})
	return r.Close()
}
