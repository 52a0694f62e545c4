package item

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// claimPrefix turns the name of a table into the name of the table with its claims.
	claimPrefix = "claims/"
	// claimLifetime is how long a claim is stored after its last change, in ms.
	claimLifetime = 60_000
)

// ErrClaimed refuses a command that would create an item whose key has a claim.
var ErrClaimed = errors.New("the key is claimed")

// Claim is the command that keeps a key free of items while the caller creates an object of the same name in
// another Raft group (ADR 29). Several callers can hold one claim.
//
// A claim is stored as an item. It still refuses writers after its last release, since they may have looked for the
// other object before that existed. A writer that has looked again deletes the claim with a Put.
type Claim struct {
	Key
	// Release ends one caller's hold.
	Release bool
}

// ClaimKey returns the key of the item that stores the claim on k. That item is in k's shard.
func (k Key) ClaimKey() Key { return Key{k.Tenant, claimPrefix + k.Table, k.Name} }

// Holders returns how many callers hold the claim that the item stores.
func (x *Item) Holders() uint64 {
	n, _ := binary.Uvarint(x.Value)
	return n
}

// IsClaim reports whether a logged command is a Claim.
func IsClaim(b []byte) bool { return len(b) > 0 && b[0] == kindClaim }

// AppendTo appends the logged form (docs/format/item.md).
func (c *Claim) AppendTo(dst []byte) []byte {
	return codec.AppendBool(appendKey(append(dst, kindClaim), c.Key), c.Release)
}

// DecodeClaim decodes a command written by AppendTo. It does not retain b.
func DecodeClaim(b []byte) (*Claim, error) {
	r := codec.NewReader(b)
	kind, c := r.Byte(), &Claim{Key: readKey(&r), Release: r.Bool()}
	if kind != kindClaim || len(c.ClaimKey().Table) > MaxNameLen {
		r.Fail("a command of kind %d for a table with a name of %d bytes", kind, len(c.Table))
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a claim: %w", err)
	}
	return c, nil
}

// ApplyClaim applies a claim or its release. Errors: ErrWrongType if the key has an item, ErrTooMany.
func (s *State) ApplyClaim(now record.LogTime, c *Claim) error {
	if s.Get(c.Key).Live(now) {
		return ErrWrongType
	}
	put, holders := &Put{Key: c.ClaimKey(), Ends: now + claimLifetime}, uint64(0)
	if old := s.Get(put.Key); old.Live(now) {
		put.Was, holders = old.Version, old.Holders()
	}
	if c.Release {
		holders = max(holders, 1) - 1
	} else {
		holders++
	}
	put.Value = binary.AppendUvarint(nil, holders)
	_, err := s.Apply(now, put)
	return err
}

// isClaimed reports whether a claim keeps a writer from creating an item. A mirror's job, unlike a client (0), copies
// whatever its source has.
func (s *State) isClaimed(now record.LogTime, k Key, mirror uint64) bool {
	return mirror == 0 && s.Get(k.ClaimKey()).Live(now)
}
