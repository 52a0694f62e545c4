package redis

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file implements idempotent producers: XADD's options IDMP and IDMPAUTO, and their
// settings. Producer and message IDs are stored as fixed-size hashes, so long IDs take no extra
// memory.

func keyOfName(name []byte) redisstream.Key {
	sum := sha256.Sum256(name)
	return redisstream.Key(sum[:])
}

// keyOfFields returns the deduplication key that IDMPAUTO derives from a message. As in Redis,
// the order of its fields does not matter.
func keyOfFields(fields [][]byte) redisstream.Key {
	pairs := slices.Collect(slices.Chunk(fields, 2))
	slices.SortFunc(pairs, func(a, b [][]byte) int { return slices.CompareFunc(a, b, bytes.Compare) })
	var all []byte
	for _, pair := range pairs {
		all = codec.AppendBytes(codec.AppendBytes(all, pair[0]), pair[1])
	}
	return keyOfName(all)
}

// parseMessage reads what follows IDMP, or IDMPAUTO, which names only the producer.
func (a *adds) parseMessage(option string, names [][]byte) (refused string) {
	switch {
	case a.names != nil:
		return "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	case len(names[0]) == 0:
		return "ERR syntax error, " + option + " requires a non-empty producer ID"
	case len(names) > 1 && len(names[1]) == 0:
		return "ERR syntax error, IDMP requires a non-empty idempotent ID"
	}
	a.names = names
	return ""
}

// message returns the producer and key by which a repeated XADD is detected.
func (a *adds) message() (m redisstream.Message) {
	switch len(a.names) {
	case 1:
		return redisstream.Message{Producer: keyOfName(a.names[0]), Key: keyOfFields(a.fields)}
	case 2:
		return redisstream.Message{Producer: keyOfName(a.names[0]), Key: keyOfName(a.names[1])}
	}
	return m
}

// xcfgset sets a stream's deduplication window: how long message IDs are remembered, and how
// many.
func xcfgset(s *session, args [][]byte) {
	st, ok := s.infoStream(args[1])
	if !ok {
		return
	}
	c := &redisstream.Configure{In: in(st, nil)}
	if s.refused(parseWindow(&c.Window, args[2:])) {
		return
	}
	if _, err := propose[any](s, st, c); !s.failed(err) {
		s.ok()
	}
}

func parseWindow(w *redisstream.Window, args [][]byte) (refused string) {
	if len(args) == 0 {
		return "ERR At least one parameter must be specified"
	}
	for pair := range slices.Chunk(args, 2) {
		name, to, most, unit := "IDMP-DURATION", &w.Seconds, int64(redisstream.MaxWindowSeconds), "seconds"
		if !is(pair[0], name) {
			name, to, most, unit = "IDMP-MAXSIZE", &w.Size, redisstream.MaxWindowSize, "entries"
		}
		switch {
		case len(pair) < 2, !is(pair[0], name):
			return errSyntax
		case *to != 0:
			return "ERR " + name + " specified multiple times"
		}
		*to, refused = parseBetween(pair[1], 1, most, fmt.Sprintf("ERR %s must be between 1 and %d %s", name, most, unit))
		if refused != "" {
			return refused
		}
	}
	return ""
}

// xidmprecord records an existing entry's producer and idempotent ID. Redis uses this command
// to replay its append-only file.
func xidmprecord(s *session, args [][]byte) {
	st, ok := s.infoStream(args[1])
	if !ok {
		return
	}
	switch entry, ok := s.parseEntries(st, args[4:], true); {
	case !ok:
	case len(args[2]) == 0:
		s.Error("ERR producer ID must be non-empty")
	case len(args[3]) == 0:
		s.Error("ERR idempotent ID must be non-empty")
	case entry[0].Offset < 0:
		s.Error("ERR No such message in stream")
	default:
		a := adds{names: args[2:4]}
		_, err := propose[any](s, st, &redisstream.Record{In: in(st, nil), Message: a.message(), ID: entry[0].ID})
		if errors.Is(err, redisstream.ErrExists) {
			s.Error("ERR IID already exists for this producer with a different stream ID")
		} else if !s.failed(err) {
			s.ok()
		}
	}
}
