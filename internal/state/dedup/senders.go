package dedup

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Senders knows how far the commands were applied that other nodes have sent under
// numbers, so that each is applied once and in its order, however often it was sent. A
// node has one lane to a group; its commands are numbered from 1 on in each of its
// lives.
type Senders struct {
	byNode map[record.NodeID]Sender
	pages  *page.Set[record.NodeID]
}

// Sender is where a node's stands.
type Sender struct {
	Incarnation uint64 // the latest that commands have come from
	Last        uint64 // the number of the latest one applied
}

// NewSenders returns lanes without commands.
func NewSenders() *Senders {
	l := &Senders{byNode: map[record.NodeID]Sender{}}
	l.pages = page.New(func(dst []byte, n record.NodeID) ([]byte, bool) {
		is := l.byNode[n]
		return codec.AppendUvarint(codec.AppendUvarint(append(dst, senderPageVersion), is.Incarnation), is.Last), true
	})
	return l
}

// senderPageVersion begins the value of a page.
const senderPageVersion = 1

// Take reports whether a command is the next one of its lane, and counts it if it is.
// The others are not to be applied: they were, or an earlier one is missing, or their
// node has begun another life.
func (l *Senders) Take(node record.NodeID, life, number uint64) bool {
	if next := l.Next(node, life); number != next && !(fault.On(fault.AcceptGap) && next > 0 && number > next) || number == 0 {
		return false
	}
	l.pages.Touch(node)
	l.byNode[node] = Sender{life, number}
	return true
}

// Next returns the number of the next command of a node's life, 0 if that has ended.
func (l *Senders) Next(node record.NodeID, life uint64) uint64 {
	switch is := l.byNode[node]; {
	case life < is.Incarnation:
		return 0
	case life > is.Incarnation:
		return 1
	default:
		return is.Last + 1
	}
}

// Freeze makes the present state the cut of a checkpoint.
func (l *Senders) Freeze() { l.pages.Freeze() }

// EncodePages emits pages as Table.EncodePages does. A key is a node, 8 bytes, big endian.
func (l *Senders) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !l.pages.Next(func(n record.NodeID, value []byte) { emit(binary.BigEndian.AppendUint64(nil, uint64(n)), value) }) {
			return true
		}
	}
	return false
}

// RestorePage takes one page of a checkpoint. Key and value are not kept.
func (l *Senders) RestorePage(key, value []byte) error {
	if len(key) != 8 {
		return fmt.Errorf("%w: %q is not a page of a lane", codec.ErrMalformed, key)
	}
	r := codec.NewReader(value)
	if v := r.Byte(); v != senderPageVersion {
		r.Fail("a page of version %d", v)
	}
	is := Sender{r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)}
	if err := r.Close(); err != nil {
		return fmt.Errorf("a page of a lane: %w", err)
	}
	if !fault.On(fault.ForgetSender) {
		l.byNode[record.NodeID(binary.BigEndian.Uint64(key))] = is
	}
	return nil
}

// Restored implements what restores a state page by page.
func (l *Senders) Restored() error { return nil }
