package redis

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// stream is a resolved key: a stream or single-partition topic addressed by its name, or one
// partition of a topic addressed as topic:{number}.
type stream struct {
	topic *shard.Topic
	part  *shard.Partition
	alone bool // the key is the name of the topic, which has no other partition
	// unchecked means that a string may hide the stream: the string's shard was unavailable.
	unchecked bool
	// accepting is the settings under which the stream has passed checkEntry, and so accepts all small entries.
	accepting *topic.Settings
}

// exists reports whether the key still names the partition, whose topic is now t. A topic that has been in the trash
// since may have another name.
func (st *stream) exists(t *shard.Topic) bool {
	return !st.part.Deleted() && t != nil && t.Settings.TrashCount == st.topic.Settings.TrashCount
}

// largest returns how many bytes a batch may have.
func (st *stream) largest() int {
	if s := st.part.Settings(); s != nil {
		return int(s.MaxMessageBytes)
	}
	return maxBatchBytes
}

// checksEntries reports whether the topic is compacted or validates schemas, in which case each
// entry is accepted or refused individually.
func (st *stream) checksEntries() bool {
	s := st.part.Settings()
	return s != nil && s.Compact || st.part.ValidatesSchemas()
}

// kind is what a key holds.
type kind uint8

const (
	nothing kind = iota
	isStream
	isQueue  // not accessible to Redis commands
	isString // a value, see strings.go
	isSortedSet
)

// isValue reports whether the key is an item.
func (k kind) isValue() bool { return k == isString || k == isSortedSet }

func kindOfValue(isSet bool) kind {
	if isSet {
		return isSortedSet
	}
	return isString
}

// find returns the type of a key, and the stream if the key is one. A string or sorted set hides a queue
// or topic that another protocol has created with the same name. SET refuses a name that is
// taken, so the string must be the older of the two, and a DEL meant for the string must not
// delete the queue or topic. It blocks, and can fail, only if the string's shard is remote.
// A command for streams alone cannot be meant for the string, so it finds an existing stream even then.
func (s *session) find(key []byte) (*stream, kind, error) {
	if st := s.streams[string(key)]; st != nil {
		if t := st.part.Topic(); st.exists(t) && (!st.alone || len(t.Partitions) == 1) && !s.shadowed(st, key) &&
			(!st.unchecked || s.wantsStream()) {
			return st, isStream, nil
		}
		delete(s.streams, string(key))
		s.settleAdds()
	}
	i, err := s.value(key)
	if i != nil {
		return nil, kindOfValue(i.IsSet()), err
	}
	st, is := s.server.find(s.tenant, key)
	if err != nil && (is != isStream || !s.wantsStream() || !errors.Is(err, broker.ErrUnavailable)) {
		return nil, isString, err
	}
	if is == isStream {
		st.unchecked = err != nil
		if len(s.streams) >= knownStreams {
			s.settleAdds()
			clear(s.streams)
		}
		s.streams[string(key)] = st
	}
	return st, is, nil
}

// wantsStream reports whether the running command works only on streams.
func (s *session) wantsStream() bool { return s.answering.onlyForStreams() }

// onlyForStreams reports whether a command, which may be nil, works only on streams.
func (c *command) onlyForStreams() bool { return c != nil && c.full[0] == 'x' }

func (s *Server) find(tenant string, key []byte) (*stream, kind) {
	t := s.opts.Broker.Metadata.TopicOf(tenant, string(key))
	if t == nil {
		return s.findPartition(tenant, key)
	}
	switch {
	case t.Definition != nil && !t.Definition.IsStream():
		return nil, isQueue
	case len(t.Partitions) > 1:
		return &stream{topic: t}, isQueue
	}
	return &stream{topic: t, part: t.Partitions[0], alone: true}, isStream
}

// findPartition returns what topic:{number} stands for.
func (s *Server) findPartition(tenant string, key []byte) (*stream, kind) {
	t, n := s.opts.Broker.Metadata.PartitionByKey(tenant, string(key))
	if t == nil {
		return nil, nothing
	}
	return &stream{topic: t, part: t.Partitions[n]}, isStream
}

// wrongType writes why a key cannot be used as a stream.
func (s *session) wrongType(st *stream) {
	if st != nil {
		s.Error(fmt.Sprintf("WRONGTYPE '%s' is a topic with %d partitions: name one of them, as in %[1]s:{0}",
			st.topic.Name, len(st.topic.Partitions)))
		return
	}
	s.Error(errWrongType)
}

// read returns the stream at key, nil if there is none. If the key holds another type or cannot
// be looked up, read writes the error reply and ok is false.
func (s *session) read(key []byte) (st *stream, ok bool) {
	st, is, err := s.find(key)
	if s.failedInStorage(err) {
		return nil, false
	}
	if is.isValue() {
		if _, hidden := s.server.find(s.tenant, key); hidden == isStream {
			s.Error("WRONGTYPE '" + cut(key) + "' holds a " + typeNames[is] +
				", which hides the topic or stream of that name: DEL deletes only the " + typeNames[is])
			return nil, false
		}
	}
	if is == isQueue || is.isValue() {
		s.wrongType(st)
		return nil, false
	}
	return st, true
}

// make returns the stream at key, creating it if needed. On failure it writes the error reply
// and ok is false.
func (s *session) make(key []byte) (st *stream, ok bool) {
	st, ok = s.read(key)
	for try := 0; ok && st == nil; try++ { // another client may delete the new stream at once
		if try == maxRecreations {
			return nil, !s.failedInStorage(broker.ErrUnknownPartition)
		}
		st, ok = s.create(key)
	}
	return st, ok
}

// failedInStorage is session.failed, and also calls transaction.noteFailure.
func (s *session) failedInStorage(err error) bool {
	s.multi.noteFailure(err)
	return s.failed(err)
}

// create creates a stream, and returns it unless it has been deleted again. On failure it writes
// the error reply and ok is false.
func (s *session) create(key []byte) (st *stream, ok bool) {
	if !s.alsoMay(access.Create, key) {
		s.multi.halt()
		return nil, false
	}
	created, err := s.createStream(key)
	if created {
		s.changed(access.Topic, string(key))
	}
	if err != nil {
		return nil, wasDeleted(err) || !s.failedInStorage(err)
	}
	// Authorize again: rules for the new stream's Kafka name now apply too.
	if s.failed(s.refreshKey(key)) || !s.alsoMay(s.answering.needs, key) {
		s.multi.halt()
		return nil, false
	}
	st, ok = s.read(key)
	t := &s.server.tuning
	if w := (redisstream.Window{Seconds: t.idmpSeconds.Load(), Size: t.idmpSize.Load()}); st != nil && w != redisstream.DefaultWindow() {
		if _, err = proposeAs[any](s, s.client(), st, &redisstream.Configure{In: in(st, nil), Window: w}); err != nil {
			return nil, wasDeleted(err) || !s.failedInStorage(err)
		}
	}
	return st, ok
}

// await starts a broker operation and waits for its result.
func (s *session) await(do func(done func(error))) error {
	s.leavePoller()
	s.beginWrite()
	err := broker.AwaitOn(s.server.opts.Clock, func(done func(error)) {
		do(done)
		if len(s.flying) > 0 {
			s.help() // appends submitted without a wake-up keep the loop asleep even if it gets more work
		}
	})
	s.endWrite()
	s.noteOutcome(err)
	return err
}
