package lease

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Settings govern a lease set. The zero value is not the default: see
// DefaultSettings. It never changes once shared.
type Settings struct {
	// MessageTTL is how long a record may wait, in ms; -1 for ever. A record
	// keeps the value in force when it was appended.
	MessageTTL int64
	// Expires is the time in ms without consumers, gets or declarations after which the queue
	// is deleted; 0 means never.
	Expires int64

	// MaxLength and MaxBytes bound the number of ready records and their total body size; -1
	// means no limit. Overflow says what happens when a limit is exceeded.
	MaxLength int64
	MaxBytes  int64
	Overflow  Overflow

	// DeadLetter means that dead letters are republished to DeadLetterExchange with routing key
	// DeadLetterKey, or with their own routing keys if KeepKeys is set.
	DeadLetter         bool
	KeepKeys           bool
	DeadLetterExchange string
	DeadLetterKey      string
	// AtLeastOnce keeps a dead letter without a target in the queue until it has one. Only a policy sets it;
	// the queue argument is read from the declaration.
	AtLeastOnce bool

	// MaxPriority is the highest priority level, 0 to 255.
	MaxPriority uint8
	// SingleActive lets one consumer at a time have records.
	SingleActive bool
	// Grouped delivers records that have the same key one at a time, in their
	// order; other keys are not blocked. There are no priorities then.
	Grouped bool
	// DeliveryLimit is the number of counted returns allowed before a record is dead-lettered.
	// -1 means unlimited, with returns counted only if Retry needs them. CountOnly means
	// unlimited but counted.
	DeliveryLimit int32
	// Retry says when a returned record is redelivered.
	Retry Retry
	// RateLimit bounds the deliveries per second, InFlightLimit the leases at a
	// time; 0 for no limit.
	RateLimit     int32
	InFlightLimit int32

	// ReceiveLimit is how many times a record may be delivered, or 0 for no limit. A record
	// that would exceed the limit is dead-lettered if the dead-letter target exists, and is
	// otherwise delivered anyway.
	ReceiveLimit int32
	// Age is the time in ms after which a waiting record is dropped without being
	// dead-lettered; 0 means never. It also applies to existing records.
	Age int64
	// Delay is the delivery delay, in ms, of records whose publisher sets none.
	Delay int64
	// RetroactiveDelay makes a change of Delay apply to the records that are still delayed.
	RetroactiveDelay bool
	// Fair delivers records of other keys before those of a key that already
	// has a large share of the records in flight.
	Fair bool
	// Drain moves records out of the queue.
	Drain Drain

	// Retention is how long settled records are kept so that the queue can be replayed, in ms
	// since their append. 0 removes records once they are settled, and -1 keeps them forever.
	// Unsettled records are always kept.
	Retention int64
	// ConsumerTimeout is how long a session may hold a lease before it is closed, in ms. 0
	// means the server's default, and MaxTime means no limit.
	ConsumerTimeout int64
}

// Drain moves records to another queue, in their order, for as long as it is
// set.
type Drain struct {
	// Below is the offset below which records are moved; 0 moves none.
	Below record.Offset
	// To is the destination queue. If it is "", each record goes back to the queue that last
	// dead-lettered it.
	To string
	// Rate is the most records moved per second; 0 means unlimited.
	Rate int32
}

// CountOnly is a DeliveryLimit that no record reaches.
const CountOnly = math.MaxInt32

// Timeout converts a declaration's or policy's timeout of n ms, where 0 means no limit, to a
// ConsumerTimeout.
func Timeout(n int64) int64 {
	if n == 0 {
		return MaxTime
	}
	return n
}

// Retry is the policy of exponential backoff. Attempt n (from 1) waits
// First·Factor^(n-1), at most Cap, give or take Jitter.
type Retry struct {
	First  int64 // ms; 0: no delay, and only Attempts applies
	Cap    int64 // ms; 0: no limit
	Factor int32 // thousandths; below 1,000 counts as 1,000
	Jitter int32 // thousandths of the delay by which it is varied, 0 to 1,000
	// Attempts is the number of returns after which the record is dead-lettered; 0 means
	// unlimited.
	Attempts int32
}

// Overflow says what happens when a queue is full.
type Overflow uint8

// The policies of overflow.
const (
	DropHead                Overflow = iota // drop or dead-letter the oldest record of the highest priority
	RejectPublish                           // new publishes are refused
	RejectPublishDeadLetter                 // new publishes are refused and dead-lettered
)

// DefaultSettings are those of a queue declared without options.
func DefaultSettings() Settings {
	return Settings{MessageTTL: -1, MaxLength: -1, MaxBytes: -1, DeliveryLimit: -1}
}

// MaxTime bounds every duration of settings, in ms: ten years, as RabbitMQ has
// it.
const MaxTime = 315_360_000_000

// Check returns an error that names the field which is out of range.
func (s *Settings) Check() error {
	for _, f := range [...]struct {
		name             string
		value, low, high int64
	}{
		{"MessageTTL", s.MessageTTL, -1, MaxTime},
		{"Expires", s.Expires, 0, MaxTime},
		{"MaxLength", s.MaxLength, -1, math.MaxInt64},
		{"MaxBytes", s.MaxBytes, -1, math.MaxInt64},
		{"Overflow", int64(s.Overflow), 0, int64(RejectPublishDeadLetter)},
		{"DeliveryLimit", int64(s.DeliveryLimit), -1, math.MaxInt32},
		{"Retry.First", s.Retry.First, 0, MaxTime},
		{"Retry.Cap", s.Retry.Cap, 0, MaxTime},
		{"Retry.Factor", int64(s.Retry.Factor), 0, 1_000_000},
		{"Retry.Jitter", int64(s.Retry.Jitter), 0, 1_000},
		{"Retry.Attempts", int64(s.Retry.Attempts), 0, math.MaxInt32},
		{"RateLimit", int64(s.RateLimit), 0, math.MaxInt32},
		{"InFlightLimit", int64(s.InFlightLimit), 0, math.MaxInt32},
		{"ReceiveLimit", int64(s.ReceiveLimit), 0, math.MaxInt32},
		{"Age", s.Age, 0, MaxTime},
		{"Delay", s.Delay, 0, MaxTime},
		{"Drain.Below", int64(s.Drain.Below), 0, math.MaxInt64},
		{"Drain.To", int64(len(s.Drain.To)), 0, maxName},
		{"Drain.Rate", int64(s.Drain.Rate), 0, math.MaxInt32},
		{"Retention", s.Retention, -1, MaxTime},
		{"ConsumerTimeout", s.ConsumerTimeout, 0, MaxTime},
		{"DeadLetterExchange", int64(len(s.DeadLetterExchange)), 0, maxName},
		{"DeadLetterKey", int64(len(s.DeadLetterKey)), 0, maxName},
	} {
		if f.value < f.low || f.value > f.high {
			return fmt.Errorf("%w: %s is %d, must be %d to %d", ErrInvalidSettings, f.name, f.value, f.low, f.high)
		}
	}
	if s.Grouped && s.MaxPriority > 0 {
		return fmt.Errorf("%w: Grouped requires MaxPriority 0, not %d", ErrInvalidSettings, s.MaxPriority)
	}
	if s.Grouped && s.Fair {
		return fmt.Errorf("%w: Grouped and Fair cannot be combined", ErrInvalidSettings)
	}
	return nil
}

// Versions of the Settings encoding, stored in its first byte. Later versions append fields,
// and are written only if one of those fields is set.
const (
	settingsVersion  = 1
	settingsVersion2 = 2
	settingsVersion3 = 3
)

const (
	flagDeadLetter = 1 << iota
	flagKeepKeys
	flagSingleActive
	flagGrouped
	flagFair
	flagRetroactiveDelay
	flagAtLeastOnce
	settingsFlags = 1<<iota - 1
)

// Refuses reports whether a queue with these settings refuses records when it is
// full.
func (s *Settings) Refuses() bool {
	return s.Overflow != DropHead && (s.MaxLength >= 0 || s.MaxBytes >= 0)
}

// ReturnLimit returns the number of counted returns allowed before a record is dead-lettered,
// combining DeliveryLimit and Retry; -1 means unlimited.
func (s *Settings) ReturnLimit() int32 {
	if most := s.Retry.Attempts; most > 0 && (s.DeliveryLimit < 0 || most-1 < s.DeliveryLimit) {
		return most - 1
	}
	return s.DeliveryLimit
}

func (s *Settings) flags() (f byte) {
	for i, on := range [...]bool{s.DeadLetter, s.KeepKeys, s.SingleActive, s.Grouped, s.Fair, s.RetroactiveDelay, s.AtLeastOnce} {
		if on {
			f |= 1 << i
		}
	}
	return f
}

// AppendTo appends the encoding that DecodeSettings reads (docs/format/lease.md).
func (s *Settings) AppendTo(dst []byte) []byte { return s.appendFrom(dst, settingsVersion) }

// AppendMarked is AppendTo in a version that the first release never wrote, which IsMarked recognizes.
func (s *Settings) AppendMarked(dst []byte) []byte { return s.appendFrom(dst, settingsVersion2) }

// IsMarked reports whether valid encoded settings are in a version that the first release never wrote.
func IsMarked(encoded []byte) bool { return encoded[0] >= settingsVersion2 }

// appendFrom encodes the settings in the given version, or in a later one if their fields need it.
func (s *Settings) appendFrom(dst []byte, version byte) []byte {
	if s.ReceiveLimit != 0 || s.Age != 0 {
		version = settingsVersion2
	}
	if s.Delay != 0 || s.Drain != (Drain{}) {
		version = settingsVersion3
	}
	dst = append(dst, version, s.flags(), byte(s.Overflow), s.MaxPriority)
	for _, v := range [...]int64{
		s.MessageTTL, s.Expires, s.MaxLength, s.MaxBytes, int64(s.DeliveryLimit),
		s.Retry.First, s.Retry.Cap, int64(s.Retry.Factor), int64(s.Retry.Jitter), int64(s.Retry.Attempts),
		int64(s.RateLimit), int64(s.InFlightLimit), s.Retention, s.ConsumerTimeout,
	} {
		dst = codec.AppendVarint(dst, v)
	}
	dst = codec.AppendBytes(dst, s.DeadLetterExchange)
	dst = codec.AppendBytes(dst, s.DeadLetterKey)
	if version >= settingsVersion2 {
		dst = codec.AppendVarint(codec.AppendVarint(dst, s.ReceiveLimit), s.Age)
	}
	if version >= settingsVersion3 {
		dst = codec.AppendVarint(codec.AppendVarint(dst, s.Delay), s.Drain.Below)
		dst = codec.AppendVarint(codec.AppendBytes(dst, s.Drain.To), s.Drain.Rate)
	}
	return dst
}

// DecodeSettings reads what AppendTo wrote. It keeps nothing of b. Its error
// wraps codec.ErrMalformed or ErrInvalidSettings.
func DecodeSettings(b []byte) (*Settings, error) {
	r := codec.NewReader(b)
	version := r.Byte()
	if version < settingsVersion || version > settingsVersion3 {
		r.Fail("settings of version %d", version)
	}
	flags := r.Byte()
	if flags > settingsFlags {
		r.Fail("settings with flags %#x", flags)
	}
	long := func() int64 { return r.Varint(math.MinInt64, math.MaxInt64) }
	integer := func() int32 { return int32(r.Varint(math.MinInt32, math.MaxInt32)) }
	s := &Settings{
		DeadLetter: flags&flagDeadLetter != 0, KeepKeys: flags&flagKeepKeys != 0,
		SingleActive: flags&flagSingleActive != 0, RetroactiveDelay: flags&flagRetroactiveDelay != 0, AtLeastOnce: flags&flagAtLeastOnce != 0,
		Grouped: flags&flagGrouped != 0, Fair: flags&flagFair != 0, Overflow: Overflow(r.Byte()), MaxPriority: r.Byte(),
		MessageTTL: long(), Expires: long(), MaxLength: long(), MaxBytes: long(), DeliveryLimit: integer(),
		Retry:     Retry{First: long(), Cap: long(), Factor: integer(), Jitter: integer(), Attempts: integer()},
		RateLimit: integer(), InFlightLimit: integer(), Retention: long(), ConsumerTimeout: long(),
		DeadLetterExchange: r.String(maxName), DeadLetterKey: r.String(maxName),
	}
	if version >= settingsVersion2 {
		s.ReceiveLimit, s.Age = integer(), long()
	}
	if version >= settingsVersion3 {
		s.Delay = long()
		s.Drain = Drain{Below: record.Offset(long()), To: r.String(maxName), Rate: integer()}
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the settings of a lease set: %w", err)
	}
	return s, s.Check()
}
