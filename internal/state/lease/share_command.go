package lease

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// ShareCommand is a command of Shares.
type ShareCommand interface {
	// AppendTo appends the form that DecodeShareCommand reads (docs/format/share.md).
	AppendTo(dst []byte) []byte
}

// The first byte of a ShareCommand. The numbers are logged.
const (
	shareOpen = iota + 1
	shareExchange
	shareRelease
	shareBury
	shareDrop
	shareRedrive
	shareSettleDelivered // SettleLetters with Deliveries
	shareSeek
)

// OpenShare creates a share that starts at From, or at the nearest offset within the log. An
// existing share is unchanged unless Reset is set.
type OpenShare struct {
	ShareKey
	From  record.Offset
	Reset bool
}

// SeekShare is an OpenShare with Reset that loses no dead letter. The archived records below the new start stay
// archived, and the command fails with ErrLettersWait if it would skip a dead letter that has not been sent.
type SeekShare struct {
	ShareKey
	To record.Offset
}

// Exchange is the effect of one member request on one share. Its fields are applied in the
// order of their declaration. The ranges in each list are ascending and disjoint.
type Exchange struct {
	Share  ShareID
	Member string
	// LockMs is the duration of the locks that this command acquires or renews.
	LockMs int64
	// Settings, unless nil, replace those of the share.
	Settings *ShareSettings
	Acks     []Ack
	// Skip lists offsets with nothing to deliver: transaction markers, aborted records and
	// gaps. Each such offset is settled if it is available for acquisition.
	Skip []Range
	// Take lists up to MaxAcquired records to acquire; those that are not available are
	// skipped.
	Take []Range
}

// ShareSettings govern a share. Of Settings, only the fields about failed
// records apply: the delivery limit, the retry policy, the dead-letter
// exchange.
type ShareSettings struct {
	Settings
	Letters DeadLetterTopic
}

// DeadLetterTopic is where a share group's dead letters go, instead of an exchange
// (KIP-1191). The zero value is none.
type DeadLetterTopic struct {
	Name string
	// CopyRecord means that a dead letter has the key and the value of its record.
	CopyRecord bool
}

func (t DeadLetterTopic) appendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendBytes(dst, t.Name), t.CopyRecord)
}

func (r *reader) deadLetterTopic() DeadLetterTopic {
	return DeadLetterTopic{r.String(maxName), r.Bool()}
}

// Ack is a member's acknowledgement of consecutive records.
type Ack struct {
	Range
	Type AckType
}

// AckType is an acknowledgement type, numbered as in Kafka's protocol.
type AckType uint8

// The acknowledgement types.
const (
	AckGap     AckType = iota // there is no record at this offset
	AckAccept                 // done
	AckRelease                // failed; try again
	AckReject                 // failed permanently
	AckRenew                  // still processing: renew the lock
)

// ReleaseLocks releases a member's locks or, if Member is "", all locks of the share.
type ReleaseLocks struct {
	Share  ShareID
	Member string
}

// SettleLetters reports that the dead letters up to a number have arrived.
type SettleLetters struct {
	Share   ShareID
	Through uint64
	// Deliveries are those of the last dead letters, up to Through.
	Deliveries []Delivery
}

func (c *SettleLetters) deliveryOf(number uint64) Delivery {
	if back := c.Through - number; back < uint64(len(c.Deliveries)) {
		return c.Deliveries[len(c.Deliveries)-1-int(back)]
	}
	return Delivery{}
}

// DropShares deletes a group's shares of some partitions, or all if none is named.
type DropShares struct {
	Group      string
	Partitions []record.PartitionID
}

// RedriveShares makes a group's archived records available again.
type RedriveShares struct{ Group string }

// CheckAcks returns ErrInvalidAcks unless the acknowledgements are valid for an Exchange.
func CheckAcks(acks []Ack) error {
	if len(acks) > MaxAcks {
		return fmt.Errorf("%w: more than %d ranges", ErrInvalidAcks, MaxAcks)
	}
	last := record.Offset(-1)
	for _, a := range acks {
		if a.First <= last || a.Last < a.First || a.Type > AckRenew {
			return fmt.Errorf("%w: offsets %d to %d with type %d, after offset %d", ErrInvalidAcks, a.First, a.Last, int8(a.Type), last)
		}
		last = a.Last
	}
	return nil
}

// AppendTo implements ShareCommand.
func (c *OpenShare) AppendTo(dst []byte) []byte {
	dst = c.ShareKey.appendTo(append(dst, shareOpen))
	return codec.AppendBool(codec.AppendVarint(dst, c.From), c.Reset)
}

// AppendTo implements ShareCommand.
func (c *SeekShare) AppendTo(dst []byte) []byte {
	return codec.AppendVarint(c.ShareKey.appendTo(append(dst, shareSeek)), c.To)
}

func (k ShareKey) appendTo(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendBytes(dst, k.Group), k.Partition)
}

// AppendTo implements ShareCommand.
func (c *Exchange) AppendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendUvarint(append(dst, shareExchange), c.Share), c.Member)
	dst = codec.AppendBool(codec.AppendVarint(dst, c.LockMs), c.Settings != nil)
	if c.Settings != nil {
		dst = c.Settings.Letters.appendTo(codec.AppendBytes(dst, c.Settings.AppendTo(nil)))
	}
	dst = codec.AppendUvarint(dst, uint(len(c.Acks)))
	var list ascending
	for _, a := range c.Acks {
		dst = append(list.append(dst, a.Range), byte(a.Type))
	}
	for _, ranges := range [...][]Range{c.Skip, c.Take} {
		dst, list = codec.AppendUvarint(dst, uint(len(ranges))), ascending{}
		for _, r := range ranges {
			dst = list.append(dst, r)
		}
	}
	return dst
}

// ascending encodes and decodes ascending, disjoint ranges. Each range is stored as the gap
// before it and its length minus one, so overlaps cannot be expressed.
type ascending struct{ next uint64 }

func (a *ascending) append(dst []byte, r Range) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint64(r.First)-a.next), uint64(r.Last-r.First))
	a.next = uint64(r.Last) + 1
	return dst
}

func (a *ascending) read(r *reader) Range {
	if a.next > math.MaxInt64 {
		r.Fail("a range behind the last offset")
		return Range{}
	}
	first := a.next + r.Uvarint(math.MaxInt64-a.next)
	last := first + r.Uvarint(math.MaxInt64-first)
	a.next = last + 1
	return Range{record.Offset(first), record.Offset(last)}
}

// AppendTo implements ShareCommand.
func (c *ReleaseLocks) AppendTo(dst []byte) []byte {
	return codec.AppendBytes(codec.AppendUvarint(append(dst, shareRelease), c.Share), c.Member)
}

// AppendTo implements ShareCommand.
func (c *SettleLetters) AppendTo(dst []byte) []byte {
	if len(c.Deliveries) == 0 {
		return codec.AppendUvarint(codec.AppendUvarint(append(dst, shareBury), c.Share), c.Through)
	}
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, shareSettleDelivered), c.Share), c.Through)
	dst = codec.AppendUvarint(dst, uint(len(c.Deliveries)))
	for _, d := range c.Deliveries {
		dst = d.AppendTo(dst)
	}
	return dst
}

// AppendTo implements ShareCommand.
func (c *DropShares) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendBytes(append(dst, shareDrop), c.Group), uint(len(c.Partitions)))
	for _, p := range c.Partitions {
		dst = codec.AppendUvarint(dst, p)
	}
	return dst
}

// AppendTo implements ShareCommand.
func (c *RedriveShares) AppendTo(dst []byte) []byte {
	return codec.AppendBytes(append(dst, shareRedrive), c.Group)
}

// DecodeShareCommand reads a command and keeps nothing of b. Its error wraps
// codec.ErrMalformed.
func DecodeShareCommand(b []byte) (c ShareCommand, err error) {
	r := &reader{codec.NewReader(b)}
	switch kind := r.Byte(); kind {
	case shareOpen:
		c = &OpenShare{ShareKey: r.shareKey(), From: record.Offset(r.long()), Reset: r.Bool()}
	case shareSeek:
		c = &SeekShare{ShareKey: r.shareKey(), To: record.Offset(r.long())}
	case shareExchange:
		c = r.exchange()
	case shareRelease:
		c = &ReleaseLocks{Share: r.shareID(), Member: r.String(MaxMemberLen)}
	case shareBury:
		c = &SettleLetters{Share: r.shareID(), Through: r.Uvarint(math.MaxUint64)}
	case shareSettleDelivered:
		settle := &SettleLetters{Share: r.shareID(), Through: r.Uvarint(math.MaxUint64)}
		for range r.Count(maxItems, 2) {
			settle.Deliveries = append(settle.Deliveries, ReadDelivery(&r.Reader))
		}
		c = settle
		if len(settle.Deliveries) == 0 {
			r.Fail("no deliveries")
		}
	case shareDrop:
		drop := &DropShares{Group: r.String(MaxGroupLen)}
		for range r.Count(math.MaxInt32, 1) {
			drop.Partitions = append(drop.Partitions, r.partition())
		}
		c = drop
	case shareRedrive:
		c = &RedriveShares{Group: r.String(MaxGroupLen)}
	default:
		r.Fail("kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command of share groups: %w", err)
	}
	return c, nil
}

func (r *reader) shareID() ShareID { return ShareID(r.Uvarint(math.MaxUint64)) }

func (r *reader) shareKey() ShareKey { return ShareKey{r.String(MaxGroupLen), r.partition()} }

func (r *reader) exchange() *Exchange {
	c := &Exchange{Share: r.shareID(), Member: r.String(MaxMemberLen), LockMs: r.Varint(0, MaxTime)}
	if r.Bool() {
		if s := r.settings(); s != nil {
			c.Settings = &ShareSettings{*s, r.deadLetterTopic()}
		}
	}
	var list ascending
	for range r.Count(MaxAcks, 3) {
		c.Acks = append(c.Acks, Ack{list.read(r), AckType(r.Uvarint(uint64(AckRenew)))})
	}
	c.Skip, c.Take = r.ranges(), r.ranges()
	return c
}

func (r *reader) ranges() (ranges []Range) {
	var list ascending
	for range r.Count(maxItems, 2) {
		ranges = append(ranges, list.read(r))
	}
	return ranges
}
