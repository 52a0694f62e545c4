package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
)

// Claim logs dedup.Keys.Claim in the shard of the given home key, or ClaimEither unless former is zero. done must
// not block. A node's successful claims in one shard are answered in the order of the log, on the shard's loop. Errors are
// those of Proposer.Propose, and ErrBusy if the node has too many deduplication keys.
func (n *Node) Claim(client Client, home string, key, former dedup.Key, done func(dedup.Claim, error)) {
	if n.lacksDedupKeys(&Conditions{DedupKey: key}) {
		done(dedup.Claim{}, errTooManyDedupKeys)
		return
	}
	command := codec.AppendUvarint(key[:], uint64(0))
	if former != (dedup.Key{}) {
		command = append(command, former[:]...)
	}
	n.Proposer(n.Home(home)).Propose(client, KindClaim, command, func(result any, err error) {
		c, _ := result.(dedup.Claim)
		done(c, err)
	})
}

// Fulfill logs dedup.Keys.Fulfill for a result of Claim. It does not wait, and ignores a failure.
func (n *Node) Fulfill(home string, key dedup.Key, c dedup.Claim) {
	n.Proposer(n.Home(home)).Propose(NoClient, KindClaim, codec.AppendUvarint(key[:], uint64(c.Number)), func(any, error) {})
}

// applyClaim applies a command of KindClaim: a key, and 0 to claim it or else the number of the claim to fulfill. A
// former key may follow the 0.
func (s *Shard) applyClaim(e *replica.Entry, payload []byte) error {
	local, r := s.locals.Command(), codec.NewReader(payload)
	key, former := readKey(&r), dedup.Key{}
	c := dedup.Claim{Number: int64(r.Uvarint(math.MaxInt64))}
	hasFormer := c.Number == 0 && r.Len() > 0
	if hasFormer {
		former = readKey(&r)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("%w: a claim: %w", ErrBody, err)
	}
	switch {
	case hasFormer:
		c = s.dedupKeys.ClaimEither(e.Stamp(), key, former)
	case c.Number == 0:
		c = s.dedupKeys.Claim(e.Stamp(), key)
	default:
		s.dedupKeys.Fulfill(e.Stamp(), key, c.Number)
	}
	if local != nil {
		local.Result = c
	}
	return nil
}
