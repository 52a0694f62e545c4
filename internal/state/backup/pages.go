package backup

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// pageKey is the key of the only page, which exists once a command has been applied.
const pageKey = "b"

// Freeze captures the current state for a checkpoint.
func (s *State) Freeze() { page.Freeze(s.pages) }

// EncodePages emits the page captured by Freeze, if it has changed and more returns true, and
// reports whether nothing is left to emit.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(_ struct{}, value []byte) { emit([]byte(pageKey), value) }) {
			return true
		}
	}
	return false
}

func (s *Snapshot) appendTo(dst []byte) []byte {
	dst = appendNumbers(codec.AppendBytes(append(dst, pageVersion), s.URL), s.Timeline, s.Generation, s.Sequence)
	dst = codec.AppendUvarint(s.Latest.AppendTo(dst), uint(len(s.Known)))
	for _, id := range s.Known {
		dst = id.appendTo(dst)
	}
	dst = appendNumbers(appendTimelines(s.Kept.appendTo(dst), s.Former), s.Left, uint64(s.Requested))
	return codec.AppendVarint(codec.AppendBool(dst, s.Paused), s.Resumed)
}

// RestorePage takes the page of a checkpoint into a new state. Key and value are not kept.
func (s *State) RestorePage(key, value []byte) error {
	r := codec.NewReader(value)
	if v := r.Byte(); string(key) != pageKey || v != pageVersion {
		r.Fail("page %x of version %d", key, v)
	}
	next := &Snapshot{
		URL:        r.String(maxURL),
		Timeline:   readNumber(&r),
		Generation: readNumber(&r),
		Sequence:   readNumber(&r),
		Latest:     ReadCut(&r),
	}
	for range r.Count(maxUnconfirmed, 2) {
		next.Known = append(next.Known, readCutID(&r))
	}
	next.Kept, next.Former, next.Left, next.Requested = readKept(&r), readTimelines(&r), readNumber(&r), readIndex(&r)
	next.Paused, next.Resumed = r.Bool(), record.LogTime(readTime(&r))
	if err := r.Close(); err != nil {
		return fmt.Errorf("restoring the page of the backup: %w", err)
	}
	s.snapshot = next
	return nil
}

// Restored ends a restore.
func (*State) Restored() error { return nil }

func (k *Kept) appendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendVarint(appendNumbers(dst, k.Count), k.Oldest), k.Newest)
	dst = appendNumbers(dst, k.Sequence, uint64(k.Covered), uint64(len(k.Horizon)))
	for _, h := range k.Horizon {
		dst = appendNumbers(dst, uint64(h.Group), uint64(h.Index))
	}
	return appendTimelines(appendTimelines(appendTimelines(dst, k.Deletable), k.Stopped), k.Disowned)
}

func readKept(r *codec.Reader) Kept {
	k := Kept{Count: readNumber(r), Oldest: readTime(r), Newest: readTime(r), Sequence: readNumber(r), Covered: readIndex(r)}
	for range r.Count(maxGroups, 2) {
		k.Horizon = append(k.Horizon, GroupIndex{readGroup(r), readIndex(r)})
	}
	k.Deletable, k.Stopped, k.Disowned = readTimelines(r), readTimelines(r), readTimelines(r)
	return k
}
