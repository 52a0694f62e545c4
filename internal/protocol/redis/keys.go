package redis

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// del deletes values, and streams with all that they hold.
func del(s *session, args [][]byte) {
	n := int64(0)
	for _, key := range args[1:] {
		st, is := s.find(key)
		switch {
		case is == nothing:
			continue
		case is == isString:
			deleted, err := s.delValue(key)
			if err != nil {
				s.Error(errorText(err))
				return
			}
			if deleted {
				n++
			}
			continue
		case !s.deletable(key, st, is):
			return
		}
		err := s.await(func(done func(error)) { s.server.opts.Broker.DeleteStream(st.topic, done) })
		if err != nil && errorText(err) != errNoKey {
			s.Error(errorText(err))
			return
		}
		s.changed(access.Topic, string(key))
		delete(s.streams, string(key))
		n++
	}
	s.Int(n)
}

// deletable reports whether a key that is no value holds a whole stream; if not, that was
// answered.
func (s *session) deletable(key []byte, st *stream, is kind) bool {
	switch {
	case is == isQueue:
		s.wrongType(st)
	case !st.alone:
		s.Error("ERR '" + cut(key) + "' is one partition of a topic, which is deleted as a whole or not at all")
	default:
		return true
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
	var failed error
	var under []chan error
	for _, k := range s.keys(0) {
		if k.holds == isString {
			if _, err := s.delValue([]byte(k.name)); err != nil {
				failed = err
			}
			continue
		}
		if t := s.server.opts.Broker.TopicOf(s.tenant, k.name); t != nil {
			done := make(chan error, 1)
			under = append(under, done)
			s.server.opts.Broker.DeleteStream(t, func(err error) { done <- err })
		}
	}
	for _, done := range under {
		if err := <-done; err != nil && errorText(err) != errNoKey {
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
	for _, key := range args[1:] {
		if _, is := s.find(key); is != nothing {
			n++
		}
	}
	s.Int(n)
}

// typeNames are what TYPE says.
var typeNames = [...]string{nothing: "none", isStream: "stream", isQueue: "queue", isString: "string"}

func typeCommand(s *session, args [][]byte) {
	_, is := s.find(args[1])
	s.Simple(typeNames[is])
}

func objectEncoding(s *session, args [][]byte) {
	switch _, is := s.find(args[2]); is {
	case nothing:
		s.Null()
	case isString:
		s.String("raw")
	default:
		s.String(typeNames[is])
	}
}

// keyOf is a key that there is.
type keyOf struct {
	name  string
	holds kind
	// place is where SCAN meets it: streams by the numbers of their topics, then values by a
	// hash of their names. A key keeps its place as long as it is there.
	place uint64
}

// values is the bit of a place that those of values have.
const values = 1 << 62

// keys returns the keys that the client may know of and whose places are at least from, by
// place.
func (s *session) keys(from uint64) (all []keyOf) {
	add := func(k keyOf) {
		if k.place >= from && s.authorize(access.Describe, access.Topic, k.name) == nil {
			all = append(all, k)
		}
	}
	for t := range s.server.opts.Broker.TopicsOf(s.tenant) {
		if t.Definition == nil || t.Definition.IsStream() {
			add(keyOf{t.Name, isStream, uint64(t.ID)})
		}
	}
	s.server.opts.Broker.Items(s.tenant, itemTable, func(name string, _ *item.Item) bool {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name))
		add(keyOf{name, isString, values | h.Sum64()>>2})
		return true
	})
	slices.SortFunc(all, func(a, b keyOf) int { return cmp.Or(cmp.Compare(a.place, b.place), cmp.Compare(a.name, b.name)) })
	return all
}

func keysCommand(s *session, args [][]byte) {
	mark, n := len(s.B), 0
	for _, k := range s.keys(0) {
		if matches(args[1], []byte(k.name)) {
			s.String(k.name)
			n++
		}
	}
	insertArray(&s.Writer, mark, n)
}

func dbsize(s *session, _ [][]byte) { s.Int(int64(len(s.keys(0)))) }

// randomkey returns one of the keys, another from moment to moment.
func randomkey(s *session, _ [][]byte) {
	all := s.keys(0)
	if len(all) == 0 {
		s.Null()
		return
	}
	s.String(all[s.server.opts.Clock.Now().UnixMicro()%int64(len(all))].name)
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
			if x.count, ok = resp.Int(arg); !ok {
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
	return ""
}

// scan returns some keys, and the place of the next one as the cursor to go on with: what is
// there all the time is returned once.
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
	last := uint64(0)
	for _, k := range s.keys(from) {
		if x.count--; x.count < 0 && k.place != last {
			next = k.place
			break
		}
		last = k.place
		if matches(x.pattern, []byte(k.name)) && (x.kind == "" || x.kind == typeNames[k.holds]) {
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

// memoryUsage returns what a stream takes on the disk: it is not in memory.
func memoryUsage(s *session, args [][]byte) {
	if i := s.value(args[2]); i != nil {
		s.Int(int64(len(args[2]) + len(i.Value)))
		return
	}
	switch st, ok := s.read(args[2]); {
	case !ok:
	case st == nil:
		s.Null()
	default:
		s.Int(st.part.Size())
	}
}
