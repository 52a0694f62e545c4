package sim

import (
	"encoding/binary"
	"fmt"
	"hash"
)

// trace records a run's events as a hash and, if Options.Trace is set, as text.
type trace struct {
	w      *world
	hasher hash.Hash64
	hash   uint64
	line   []byte
}

// note adds an event.
func (t *trace) note(format string, args ...any) {
	now := t.w.clock.Mono()
	t.line = fmt.Appendf(binary.LittleEndian.AppendUint64(t.line[:0], uint64(now)), format, args...)
	_, _ = t.hasher.Write(t.line)
	t.hash = t.hasher.Sum64()
	if t.w.o.Trace != nil {
		fmt.Fprintf(t.w.o.Trace, "%12.6f %s\n", now.Seconds(), t.line[8:])
	}
}
