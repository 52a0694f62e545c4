package mqttstore

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// A message of QoS 2 commits in its queues' shards, and its packet identifier in the session's. A receipt joins the
// two. The protocol takes these steps, and waits for each write (ADR 95):
//
//	PUBLISH  Receive, SaveReceipts, append the message under the receipt's deduplication key
//	         MarkStored, SaveReceipts, PUBREC
//	PUBREL   Release, SaveReceipts, PUBCOMP
//
// A resend that finds its receipt marked is not appended. One that finds it unmarked is appended under the same key,
// so the queues that have the message skip it. After Release, the identifier gets a new receipt with a new key.

// Receipt identifies a message of QoS 2 from its PUBLISH to its PUBREL.
type Receipt struct {
	id uint16
	// ticket differs between all receipts of a client id, also of earlier sessions.
	ticket uint64
	// checksum tells a resend from the new message of a client that has lost its own half of the session.
	checksum uint32
	stored   bool
	// saved is set once the session's item has the receipt. routed is set once this connection has the message.
	saved, routed bool
}

// receipts holds the receipts of a session by their packet identifiers.
type receipts struct {
	mu         sync.Mutex // guards all fields, and those of each Receipt
	byID       map[uint16]*Receipt
	lastTicket uint64
	// durable is set if the receipts outlast the connection.
	durable bool
}

// receiptFields describes a list of receipts. Tickets are mostly consecutive, so only their differences are stored.
func receiptFields(f *codec.Fields, all *[]Receipt) {
	var previous uint64
	codec.List(f, all, math.MaxUint16, func(f *codec.Fields, r *Receipt) {
		step := int64(r.ticket - previous)
		codec.Uint(f, &r.id)
		codec.Int(f, &step)
		codec.Uint(f, &r.checksum)
		f.Bool(&r.stored)
		previous += uint64(step)
		if f.Reading() {
			r.ticket = previous
		}
	})
}

// loadReceipts prepares the receipts of a connection that has become the session's owner.
func (s *Session) loadReceipts() {
	e, t := &s.entry, &s.receipts
	t.durable = e.expiry > 0 && s.store.node.Has(member.MQTTReceipts)
	// The owner and the time make the first ticket unique even if a restore has set the item's version back.
	t.lastTicket = xxhash.Sum64(codec.AppendFields(nil, func(f *codec.Fields) {
		ownerFields(f, &e.owner)
		codec.Int(f, &e.since)
	}))
	for _, r := range e.receipts {
		if t.byID == nil {
			t.byID = make(map[uint16]*Receipt, len(e.receipts))
		}
		r.saved = true
		t.byID[r.id] = &r
	}
}

// KeepsReceipts reports whether the session's next connection will know this one's receipts.
func (s *Session) KeepsReceipts() bool { return s.receipts.durable }

// Receive returns the receipt for a PUBLISH of QoS 2. repeated means that the message must not be routed again.
func (s *Session) Receive(id uint16, topic, payload []byte) (r *Receipt, repeated bool) {
	t, checksum := &s.receipts, uint32(xxhash.Sum64(payload)^xxhash.Sum64(topic)>>32)
	t.mu.Lock()
	defer t.mu.Unlock()
	r = t.byID[id]
	if r != nil && r.checksum == checksum && (r.stored || r.routed || !fault.On(fault.ResendGetsNewKey)) {
		repeated, r.routed = r.stored || r.routed, true
		return r, repeated
	}
	if t.byID == nil {
		t.byID = map[uint16]*Receipt{}
	}
	t.lastTicket++
	r = &Receipt{id: id, ticket: t.lastTicket, checksum: checksum, routed: true}
	t.byID[id] = r
	return r, false
}

// DedupKey returns the key under which a receipt's message must be appended, after SaveReceipts. It is zero if no
// other connection can know the receipt.
func (s *Session) DedupKey(r *Receipt) dedup.Key {
	s.receipts.mu.Lock()
	defer s.receipts.mu.Unlock()
	if !r.saved {
		return dedup.Key{}
	}
	name := codec.AppendBytes(codec.AppendBytes(make([]byte, 0, 128), s.key.Tenant), s.key.Name)
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(name, r.ticket))
	return dedup.Key(sum[:len(dedup.Key{})])
}

// MarkStored records that all queues have a receipt's message.
func (s *Session) MarkStored(r *Receipt) {
	s.receipts.mu.Lock()
	defer s.receipts.mu.Unlock()
	r.stored = true
}

// Release frees a packet identifier, so that its next PUBLISH is a new message.
func (s *Session) Release(id uint16) {
	s.receipts.mu.Lock()
	defer s.receipts.mu.Unlock()
	delete(s.receipts.byID, id)
}

// ReleaseAll frees all packet identifiers, for a client that is told to start a new session.
func (s *Session) ReleaseAll() {
	s.receipts.mu.Lock()
	defer s.receipts.mu.Unlock()
	clear(s.receipts.byID)
}

// SaveReceipts stores the receipts, if they have changed and the session KeepsReceipts. Errors: those of Save.
func (s *Session) SaveReceipts(done func(error)) {
	if !s.KeepsReceipts() {
		done(nil)
		return
	}
	s.writes.run(func(done func(error)) {
		all, values := s.receipts.list(func(*Receipt) bool { return true })
		next := s.entry
		next.receipts = values
		encoded, former := next.encode(), s.entry.encode()
		finish := func() {
			s.entry = next
			s.receipts.markSaved(all)
			done(nil)
		}
		put := s.store.items.PutItem
		if len(encoded) <= max(smallSession, len(former)) {
			put = s.store.items.ForceItem // the client cannot finish what it has begun without this write
		}
		switch {
		case !next.connected:
			done(ErrTakenOver)
		case bytes.Equal(encoded, former), fault.On(fault.ReleaseNotSaved) && len(encoded) < len(former):
			done(nil)
		default:
			s.write(shard.NoClient, next, put, then(done, finish))
		}
	}, done)
}

// list returns the chosen receipts by identifier, and copies of their stored fields.
func (t *receipts) list(chosen func(*Receipt) bool) (all []*Receipt, values []Receipt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all = slices.DeleteFunc(slices.Collect(maps.Values(t.byID)), func(r *Receipt) bool { return !chosen(r) })
	slices.SortFunc(all, func(a, b *Receipt) int { return cmp.Compare(a.id, b.id) })
	for _, r := range all {
		values = append(values, Receipt{id: r.id, ticket: r.ticket, checksum: r.checksum, stored: r.stored})
	}
	return all, values
}

func (t *receipts) markSaved(all []*Receipt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range all {
		r.saved = true
	}
}

// final returns the receipts that outlast the connection, with their latest marks. The message of one that was never
// saved has not been appended.
func (t *receipts) final() []Receipt {
	_, values := t.list(func(r *Receipt) bool { return r.saved })
	return values
}
