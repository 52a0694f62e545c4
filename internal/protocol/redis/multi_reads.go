package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Locks do not stop the producers of other protocols, nor the clients of a node without a connection. So a transaction
// also remembers what it has read, and does not remove what was written since (ADR 29):
//
//   - Its first read of a stream fixes the stream's end. Later reads and trims stop there, as if the entries that others
//     add had come after the transaction.
//   - DEL of such a stream only trims it if it has grown. SET or DEL of a string fails if it has changed.

var errChangedSinceRead = errors.New("not done, because another client has changed the key since the transaction read it: repeat the transaction")

// readSet is what a running transaction has read before a write. The zero value is empty.
type readSet struct {
	streams map[streamKey]*streamRead
	strings map[string]stringRead
}

// streamKey is a stream's partition, which can have two names, or the name of a stream that does not exist.
type streamKey struct {
	part *shard.Partition
	name string
}

// streamRead is the end of a stream at the first read, and the number of the transaction's own XADDs since.
type streamRead struct {
	end   record.Offset
	added int64
	// foreign is set for a finisher if another client has created the stream since the transaction began.
	foreign bool
}

// stringRead is the version and expiry time of a string, both 0 if it was absent.
type stringRead struct {
	version uint64
	ends    record.LogTime
}

// readsEntries reports whether a command returns or counts the entries of streams.
func (c *command) readsEntries() bool {
	return c.onlyForStreams() && c.has(readonly|blocking)
}

// noteStreams fixes the ends of the streams that a command is about to read.
func (s *session) noteStreams(keys [][]byte) error {
	for _, key := range keys {
		switch st, is, err := s.find(key); {
		case err != nil:
			return err
		case is == nothing:
			s.multi.read.noteStream(nil, key, 0)
		case is == isStream:
			log, err := st.part.Log()
			if err != nil {
				return err
			}
			s.multi.read.noteStream(st.part, key, log.LastStable())
		}
	}
	return nil
}

// noteStream fixes a stream's end, unless it is fixed already. p is nil if the key holds no stream.
func (r *readSet) noteStream(p *shard.Partition, key []byte, end record.Offset) {
	if r.streams == nil {
		r.streams = map[streamKey]*streamRead{}
	}
	if p == nil {
		r.streams[streamKey{name: string(key)}] = new(streamRead)
	} else if r.stream(p, key) == nil {
		r.streams[streamKey{part: p}] = &streamRead{end: end}
	}
}

// stream returns the first read of an existing stream, or nil.
func (r *readSet) stream(p *shard.Partition, key []byte) *streamRead {
	if r.streams == nil {
		return nil
	}
	if absent := (streamKey{name: string(key)}); r.streams[absent] != nil {
		r.streams[streamKey{part: p}] = r.streams[absent]
		delete(r.streams, absent)
	}
	return r.streams[streamKey{part: p}]
}

// discount notes that some of the transaction's XADDs have added no entry.
func (r *readSet) discount(p *shard.Partition, n int) {
	if read := r.streams[streamKey{part: p}]; read != nil {
		read.added = max(read.added-int64(n), 0)
	}
}

// visibleEnd returns the offset at which reads of a stream stop, or math.MaxInt64. A transaction must see its own
// entries, so its first XADD lifts the limit.
func (r *readSet) visibleEnd(p *shard.Partition, key []byte) record.Offset {
	if read := r.stream(p, key); read != nil && read.added == 0 {
		return read.end
	}
	return math.MaxInt64
}

// limitTrim keeps a prepared trim from removing other clients' entries that the transaction has not read, or more
// entries because of those. adding is as for session.prepare, and counts as the transaction's own from now on.
func (s *session) limitTrim(st *stream, key []byte, t *redisstream.Trim, adding int64) error {
	read := s.multi.read.stream(st.part, key)
	if read == nil {
		return nil
	}
	defer func() { read.added += adding }()
	own := read.added + adding
	byID, byCount := t.By == redisstream.TrimByID, t.By == redisstream.TrimByCount
	stops := own == 0 && (byID && t.Before >= read.end || byCount && t.Keep == 0)
	if own > 0 && (byID && t.Before > read.end || byCount && t.Keep < own) { // others' entries may precede its own
		var err error
		if stops, err = s.othersHaveAdded(st, read); err != nil {
			return err
		}
	}
	switch {
	case stops: // With Least the shard would go on to its own end, and with Step it would keep entries that were read.
		t.By, t.Before, t.Least, t.Step = redisstream.TrimByID, read.end, id{}, 0
	case byID && adding == 0:
		t.Least = id{}
	case byCount:
		return s.limitCount(st, read, t, adding)
	}
	return nil
}

// limitCount limits a trim by count to the entries that it would remove if no other client had added any.
func (s *session) limitCount(st *stream, read *streamRead, t *redisstream.Trim, adding int64) error {
	e, err := st.part.CountEntries(shard.CountRequest{From: []record.Offset{read.end}}, nil)
	if err != nil {
		return err
	}
	own := read.added
	if !s.addsInFlight(st) {
		own = min(own, e.From[0]) // some may have failed, or have been removed
	}
	if surplus := e.Len - e.From[0] + own + adding - t.Keep; surplus > 0 {
		t.Limit = min(atMost(t.Limit), surplus)
	} else {
		t.By, t.Before = redisstream.TrimByID, 0
	}
	return nil
}

// othersHaveAdded commits the transaction's entries, and reports whether a stream has more than those beyond the end
// that was read. Records behind an open Kafka transaction count, because no read has shown them.
func (s *session) othersHaveAdded(st *stream, read *streamRead) (bool, error) {
	if s.addsInFlight(st) {
		s.settle()
	}
	if s.multi.halted {
		return false, errHalted
	}
	log, err := st.part.Log()
	if err != nil {
		return false, err
	}
	return int64(log.HighWatermark()-read.end) > read.added, nil
}

// noteString remembers the string that a read has returned, or nil, if a write follows.
func (t *transaction) noteString(key []byte, i *item.Item) {
	if !t.writesLater || i.IsSet() {
		return
	}
	if t.read.strings == nil {
		t.read.strings = map[string]stringRead{}
	}
	var read stringRead
	if i != nil {
		read = stringRead{i.Version, i.Ends}
	}
	t.read.strings[string(key)] = read
}

// checkString returns errChangedSinceRead if a key's item is not the one that the transaction has read.
// now is nil for an absent key. Expiry is no change.
func (s *session) checkString(key []byte, now *item.Item) error {
	if read, ok := s.multi.read.strings[string(key)]; !ok || s.isAsRead(read, now) {
		return nil
	}
	s.multi.noteFailure(errChangedSinceRead)
	return errChangedSinceRead
}

func (s *session) isAsRead(read stringRead, now *item.Item) bool {
	if now != nil {
		return now.Version == read.version
	}
	return read.version == 0 || read.ends != 0 && int64(read.ends) <= s.server.opts.Clock.Now().UnixMilli()
}

// forgetStrings drops the reads of keys that the transaction has written itself.
func (r *readSet) forgetStrings(keys ...[]byte) {
	for _, key := range keys {
		delete(r.strings, string(key))
	}
}
