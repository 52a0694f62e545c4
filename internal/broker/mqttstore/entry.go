package mqttstore

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// entry is the value of a session's item. The zero entry stands for no item.
type entry struct {
	// owner is zero if there is none. Its incarnation is the one in the metadata, which also rises when the other
	// nodes give the node up.
	owner     route.Owner
	connected bool
	// since is when the latest connection began or, if it is over, ended, in Unix ms.
	since  int64
	expiry time.Duration
	who    access.Principal
	// login is the fingerprint of a stored user.
	login uint64
	will  *Will
	state []byte
	// receipts need member.MQTTReceipts. They are read only.
	receipts []Receipt
}

func ownerFields(f *codec.Fields, o *route.Owner) {
	codec.Uint(f, &o.Node)
	codec.Uint(f, &o.Incarnation)
	codec.Uint(f, &o.Number)
}

func (e *entry) fields(f *codec.Fields) {
	ownerFields(f, &e.owner)
	f.Bool(&e.connected)
	codec.Int(f, &e.since)
	codec.Int(f, &e.expiry)
	f.String(&e.who.Tenant)
	f.String(&e.who.Name)
	f.String(&e.who.Host)
	f.Bool(&e.who.Loopback)
	f.Bool(&e.who.Stored)
	codec.Uint(f, &e.login)
	codec.Optional(f, &e.will, func(f *codec.Fields, w *Will) {
		codec.Int(f, &w.Delay)
		f.String(&w.Topic)
		f.Bytes(&w.Data)
	})
	f.Bytes(&e.state)
	if f.Trailing(len(e.receipts) > 0) {
		receiptFields(f, &e.receipts)
	}
}

// tooLarge reports whether the entry exceeds MaxBytes. Its receipts do not count: the packet identifiers bound them.
func (e entry) tooLarge() bool {
	e.receipts = nil
	return len(e.encode()) > MaxBytes
}

func (e *entry) encode() []byte { return codec.AppendFields(nil, e.fields) }

// decodeEntry decodes an item, which may be nil. The entry shares the item's bytes.
func decodeEntry(i *item.Item) (e entry, err error) {
	if i != nil {
		err = decode(i.Value, e.fields)
	}
	return e, err
}

func decode(b []byte, fields func(*codec.Fields)) error {
	r := codec.NewReader(b)
	r.Fields(fields)
	if err := r.Close(); err != nil {
		return fmt.Errorf("decoding MQTT state: %w", err)
	}
	return nil
}

func (e *entry) owned() bool { return e.owner != route.Owner{} }

// endedFor reports whether the connection has been over for d. For 0 the nodes' clocks need not agree.
func (e *entry) endedFor(d time.Duration, now int64) bool {
	return !e.connected && (d == 0 || now >= e.since+d.Milliseconds())
}

func (e *entry) expired(now int64) bool { return e.endedFor(e.expiry, now) }

// willDue reports whether the will's delay or the session is over (MQTT 5, section 3.1.2.5).
func (e *entry) willDue(now int64) bool {
	return e.will != nil && e.endedFor(min(e.will.Delay, e.expiry), now)
}

// read passes done a session's current entry and its version, 0 if there is none.
func (x *Store) read(k item.Key, done func(e entry, version uint64, err error)) {
	x.items.FreshItem(k, true, func(i *item.Item, err error) {
		if err != nil || i == nil {
			done(entry{}, 0, err)
			return
		}
		e, err := decodeEntry(i)
		done(e, i.Version, err)
	})
}
