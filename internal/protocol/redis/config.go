package redis

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/glob"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// tuning holds the settings that CONFIG SET changes. As in Redis, they apply to one node and
// are lost at restart.
type tuning struct {
	// trimStep is the granularity of trims with ~, in entries.
	trimStep atomic.Int64
	// The default deduplication window of new streams, for idempotent producers.
	idmpSeconds, idmpSize atomic.Int64
}

func (t *tuning) init() {
	t.trimStep.Store(defaultTrimStep)
	t.idmpSeconds.Store(redisstream.DefaultWindow().Seconds)
	t.idmpSize.Store(redisstream.DefaultWindow().Size)
}

// parameter is a Redis configuration parameter: a bounded number, or a fixed string.
type parameter struct {
	name, fixed string
	number      *atomic.Int64
	least, most int64
}

// parameters lists the settings: those that can be changed, and facts that tools ask for.
func (t *tuning) parameters() []parameter {
	return []parameter{
		{name: "appendfsync", fixed: "always"},
		{name: "appendonly", fixed: "yes"},
		{name: "databases", fixed: "1"},
		{name: "maxmemory", fixed: "0"},
		{name: "maxmemory-policy", fixed: "noeviction"},
		{name: "notify-keyspace-events"},
		{name: "proto-max-bulk-len", fixed: strconv.Itoa(maxBulk)},
		{name: "save"},
		{name: "stream-idmp-duration", number: &t.idmpSeconds, least: 1, most: redisstream.MaxWindowSeconds},
		{name: "stream-idmp-maxsize", number: &t.idmpSize, least: 1, most: redisstream.MaxWindowSize},
		{name: "stream-node-max-bytes", fixed: "0"},
		{name: "stream-node-max-entries", number: &t.trimStep, most: math.MaxInt64},
		{name: "timeout", fixed: "0"},
	}
}

func configGet(s *session, args [][]byte) {
	all, wanted, size := s.server.tuning.parameters(), map[string]bool{}, 0
	for _, text := range args[2:] {
		size += len(text)
		if size > maxPattern { // the patterns count as one
			s.Error(errLongPattern)
			return
		}
		pattern := glob.Compile(fold(text))
		for _, p := range all {
			wanted[p.name] = wanted[p.name] || pattern.Match(p.name)
		}
	}
	found := slices.DeleteFunc(all, func(p parameter) bool { return !wanted[p.name] })
	s.Map(len(found))
	for _, p := range found {
		s.String(p.name)
		if p.number != nil {
			s.String(strconv.FormatInt(p.number.Load(), 10))
		} else {
			s.String(p.fixed)
		}
	}
}

// configSet changes all of the settings or none. A fixed setting accepts only its current
// value.
func configSet(s *session, args [][]byte) {
	if len(args)%2 != 0 {
		s.Error(errSyntax)
		return
	}
	all, changes := s.server.tuning.parameters(), map[int]int64{}
	for pair := range slices.Chunk(args[2:], 2) {
		i := slices.IndexFunc(all, func(p parameter) bool { return is(pair[0], p.name) })
		if i < 0 {
			s.Error("ERR Unknown option or number of arguments for CONFIG SET - '" + cut(pair[0]) + "'")
			return
		}
		n, why := all[i].parse(pair[1])
		if _, twice := changes[i]; twice {
			why = "duplicate parameter"
		}
		if why != "" {
			s.Error("ERR CONFIG SET failed (possibly related to argument '" + all[i].name + "') - " + why)
			return
		}
		changes[i] = n
	}
	for i, n := range changes {
		if all[i].number != nil {
			all[i].number.Store(n)
		}
	}
	s.changed(access.Cluster, "")
	s.ok()
}

// parse reads a value, or returns why the setting cannot have it.
func (p *parameter) parse(value []byte) (n int64, why string) {
	n, ok := resp.Int(value)
	switch {
	case p.number == nil && is(value, p.fixed):
	case p.number == nil:
		why = "can't set immutable config"
	case !ok:
		why = "argument couldn't be parsed into an integer"
	case n < p.least || n > p.most:
		why = fmt.Sprintf("argument must be between %d and %d inclusive", p.least, p.most)
	}
	return n, why
}
