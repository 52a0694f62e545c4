package redis

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/glob"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// del deletes strings, sorted sets, and streams with their entries and groups.
func del(s *session, args [][]byte) {
	n, steps := int64(0), &s.multi.steps
	for i, key := range args[1:] {
		if steps.enabled {
			steps.first += uint32(min(i, 1))
			steps.end = steps.first + 1
		}
		st, is, err := s.find(key)
		switch {
		case s.failed(err), is == nothing && s.failed(s.checkString(key, nil)):
			return
		case is == nothing:
			continue
		case is.isValue():
			deleted, err := s.delValue(key)
			if s.failed(err) {
				return
			}
			if deleted {
				n++
			}
			continue
		case !s.deletable(key, st, is):
			return
		}
		switch deleted, err := s.deleteStream(key, st); {
		case wasDeleted(err): // by another client
		case s.failedInStorage(err):
			return
		case deleted:
			s.changed(access.Topic, string(key))
			n++
		}
	}
	s.Int(n)
}

// deleteStream deletes a stream. If a transaction has read it and others have added entries since, it only removes
// those that were read.
func (s *session) deleteStream(key []byte, st *stream) (deleted bool, err error) {
	b, read := s.server.opts.Broker, s.multi.read.stream(st.part, key)
	if read != nil && read.foreign && read.added == 0 {
		return false, nil
	}
	if err := s.beforeUnrecordedStep(st); err != nil {
		return false, err
	}
	defer delete(s.streams, string(key))
	if read == nil {
		return true, s.await(func(done func(error)) { b.DeleteKey(s.client(), st.topic, done) })
	}
	log, err := st.part.Log()
	if err != nil {
		return false, err
	}
	end := min(read.end+record.Offset(read.added), log.HighWatermark()) // a finisher also counts XADDs that have added nothing
	err = s.await(func(done func(error)) {
		b.DeleteTopicIfEnd(s.client(), st.topic, end, func(sealed bool, err error) {
			deleted = sealed
			done(err)
		})
	})
	if err == nil && !deleted {
		_, err = propose[int](s, st, &redisstream.Shorten{In: in(st, nil), Trim: redisstream.Trim{By: redisstream.TrimByID, Before: read.end}})
	}
	return true, err
}

// deletable reports whether a key that is no value is a whole stream, and no mirror's copy. If not, it
// writes the error reply.
func (s *session) deletable(key []byte, st *stream, is kind) bool {
	switch {
	case is == isQueue && st != nil:
		s.Error(fmt.Sprintf("WRONGTYPE '%s' is a topic with %d partitions, which Redis commands cannot delete: use 'polylog topic delete'",
			st.topic.Name, len(st.topic.Partitions)))
	case is == isQueue:
		s.Error(errWrongType)
	case !st.alone:
		s.Error("ERR '" + cut(key) + "' is one partition of a topic, which is deleted as a whole or not at all: use 'polylog topic delete'")
	default:
		return !s.failed(st.part.MirrorRefusal())
	}
	return false
}

// flush deletes every key.
func flush(s *session, args [][]byte) {
	switch {
	case len(args) > 2, len(args) == 2 && !is(args[1], "async") && !is(args[1], "sync"):
		s.Error(errSyntax)
		return
	case !s.server.opts.Flush:
		s.Error("ERR " + strings.ToUpper(fold(args[0])) + " would delete the streams of all protocols: it needs the setting redis.flush")
		return
	}
	s.changed(access.Cluster, "")
	keys, failed := s.keys()
	var under []chan error
	for _, k := range keys {
		if k.holds.isValue() {
			if _, err := s.delValue([]byte(k.name)); err != nil {
				failed = err
			}
		}
		// A string may have hidden a stream of the same name.
		if t := s.server.opts.Broker.Metadata.TopicOf(s.tenant, k.name); t != nil && (t.Definition == nil || t.Definition.IsStream()) {
			done := make(chan error, 1)
			under = append(under, done)
			if err := t.Mirror.Phase.Refusal(); err != nil {
				done <- err
				continue
			}
			s.server.opts.Broker.DeleteKey(s.client(), t, func(err error) { done <- err })
		}
	}
	for _, done := range under {
		if err := <-done; err != nil && !wasDeleted(err) {
			failed = err
		}
	}
	if failed != nil {
		s.Error(errorText(failed))
		return
	}
	s.ok()
}

func exists(s *session, args [][]byte) {
	n := int64(0)
	for at, key := range args[1:] {
		i, ok := s.snapshotValue(at, key)
		if !ok {
			return
		}
		if _, is := s.server.find(s.tenant, key); i != nil || is != nothing {
			n++
		}
	}
	s.Int(n)
}

// typeNames are the replies of TYPE.
var typeNames = [...]string{nothing: "none", isStream: "stream", isQueue: "queue", isString: "string", isSortedSet: "zset"}

// typeOf returns what a key holds, as SCAN lists it: a topic with several partitions is a stream,
// although stream commands must name one partition.
func (s *session) typeOf(key []byte) (kind, error) {
	st, is, err := s.find(key)
	if st != nil {
		return isStream, nil
	}
	return is, err
}

func typeCommand(s *session, args [][]byte) {
	if is, err := s.typeOf(args[1]); !s.failed(err) {
		s.Simple(typeNames[is])
	}
}

func objectEncoding(s *session, args [][]byte) {
	switch is, err := s.typeOf(args[2]); {
	case s.failed(err):
	case is == nothing:
		s.Null()
	case is == isString:
		s.String("raw")
	case is == isSortedSet:
		s.String("skiplist")
	default:
		s.String(typeNames[is])
	}
}

func keysCommand(s *session, args [][]byte) {
	pattern, refused := compilePattern(args[1])
	if refused != "" {
		s.Error(refused)
		return
	}
	keys, err := s.keys()
	if s.failed(err) {
		return
	}
	mark, n := len(s.B), 0
	for _, k := range keys {
		if pattern.Match(k.name) {
			s.String(k.name)
			n++
		}
	}
	insertArray(&s.Writer, mark, n)
}

func dbsize(s *session, _ [][]byte) {
	if n, err := s.countKeys(); !s.failed(err) {
		s.Int(int64(n))
	}
}

func randomkey(s *session, _ [][]byte) {
	switch name, ok, err := s.randomKey(); {
	case s.failed(err):
	case ok:
		s.String(name)
	default:
		s.Null()
	}
}

// scanning is the options of SCAN.
type scanning struct {
	count   int64
	pattern []byte
	kind    string
}

func (x *scanning) parse(args [][]byte) (refused string) {
	x.count, x.pattern = 10, []byte("*")
	for i := 0; i < len(args); i += 2 {
		if i+1 == len(args) {
			return errSyntax
		}
		switch arg := args[i+1]; {
		case is(args[i], "count"):
			var ok bool
			x.count, ok = resp.Int(arg)
			if !ok {
				return errInteger
			}
			if x.count < 1 {
				return errSyntax
			}
		case is(args[i], "match"):
			x.pattern = arg
		case is(args[i], "type"):
			x.kind = fold(arg)
		default:
			return errSyntax
		}
	}
	_, refused = compilePattern(x.pattern)
	return refused
}

// compiled returns the pattern that parse has accepted. It is not kept, because a transaction may
// hold thousands of scans, and a compiled pattern is much larger than its text.
func (x *scanning) compiled() *glob.Pattern { return glob.Compile(string(x.pattern)) }

// scan returns a page of keys, with the next key's position as the cursor. A key that exists
// throughout the scan is returned exactly once.
func scan(s *session, args [][]byte) {
	from, ok := resp.Uint(args[1])
	if !ok {
		s.Error("ERR invalid cursor")
		return
	}
	var x scanning
	if refused := x.parse(args[2:]); refused != "" {
		s.Error(refused)
		return
	}
	next, names := uint64(0), []string(nil)
	last, hidden, pattern := uint64(0), 0, x.compiled()
	for k, err := range s.keysFrom(from) {
		if s.failed(err) {
			return
		}
		if (x.count <= 0 || hidden >= maxScanHidden) && k.place != last {
			next = k.place
			break
		}
		last = k.place
		if !s.mayDescribe(k.name) {
			hidden++
			continue
		}
		x.count--
		if pattern.Match(k.name) && (x.kind == "" || x.kind == typeNames[k.holds]) {
			names = append(names, k.name)
		}
	}
	s.Array(2)
	s.String(formatUint(next))
	s.Array(len(names))
	for _, n := range names {
		s.String(n)
	}
}

// memoryUsage replies with a value's size, or a stream's size on disk, since streams are not
// kept in memory.
func memoryUsage(s *session, args [][]byte) {
	i, err := s.value(args[2])
	if s.failed(err) {
		return
	}
	if i != nil {
		s.Int(int64(len(args[2])+len(i.Value)) + i.Set.Bytes)
		return
	}
	switch st, ok := s.read(args[2]); {
	case !ok:
	case st == nil:
		s.Null()
	default:
		if log, err := st.part.Log(); !s.failed(err) {
			s.Int(log.Bounds().Bytes)
		}
	}
}
