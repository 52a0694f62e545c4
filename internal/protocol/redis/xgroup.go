package redis

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

const errMakeStream = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."

// groupStream returns the stream for an XGROUP subcommand. If there is none, it writes the
// error reply and ok is false.
func (s *session) groupStream(key []byte) (st *stream, ok bool) {
	st, ok = s.read(key)
	if ok && st == nil {
		s.Error(errMakeStream)
		return nil, false
	}
	return st, ok
}

// noGroup writes the error reply for a missing group.
func (s *session) noGroup(key, group []byte) {
	s.Error("NOGROUP No such consumer group '" + cut(group) + "' for key name '" + cut(key) + "'")
}

// groupError writes the error reply for a failed group command.
func (s *session) groupError(err error, key, group []byte) {
	switch {
	case errors.Is(err, redisstream.ErrUnknown):
		s.noGroup(key, group)
	case errors.Is(err, redisstream.ErrExists):
		s.Error("BUSYGROUP Consumer Group name already exists")
	default:
		s.failed(err)
	}
}

// groupOptions are those of XGROUP CREATE and SETID.
type groupOptions struct {
	make bool
	read int64
}

func (o *groupOptions) parse(name []byte, args [][]byte, creating bool) (refused string) {
	o.read = -1
	for i := 0; i < len(args); i++ {
		switch {
		case creating && is(args[i], "mkstream"):
			o.make = true
		case is(args[i], "entriesread") && i+1 < len(args):
			i++
			var ok bool
			o.read, ok = resp.Int(args[i])
			if !ok {
				return errInteger
			}
			if o.read < -1 {
				return "ERR value for ENTRIESREAD must be positive or -1"
			}
		default:
			return "ERR unknown subcommand or wrong number of arguments for '" + cut(name) + "'. Try XGROUP HELP."
		}
	}
	return ""
}

// parsePosition parses a group's last-delivered id. SETID also accepts - and +.
func parsePosition(c *redisstream.Create, arg []byte) (ok bool) {
	switch {
	case string(arg) == "$":
		c.End, ok = true, true
	case c.Exists && len(arg) == 1:
		c.At.ID, ok, _ = parseBound(arg, false)
	default:
		c.At.ID, ok = strictID(arg)
	}
	return ok
}

func xgroupCreate(s *session, args [][]byte) { s.setGroup(args, true) }
func xgroupSetID(s *session, args [][]byte)  { s.setGroup(args, false) }

// setGroup creates a group, or sets its position.
func (s *session) setGroup(args [][]byte, creating bool) {
	var o groupOptions
	if s.refused(o.parse(args[1], args[5:], creating)) {
		return
	}
	st, ok := s.read(args[2])
	switch {
	case !ok:
		return
	case st == nil && !o.make:
		s.Error(errMakeStream)
		return
	}
	c := &redisstream.Create{Exists: !creating, At: redisstream.Position{Read: o.read}}
	if !parsePosition(c, args[4]) {
		s.Error(errID)
		return
	}
	var err error
	for range maxRecreations { // another client may delete the stream first
		if st == nil {
			st, ok = s.make(args[2])
			if !ok {
				return
			}
		}
		c.At.Next, err = s.seek(st, c.At.ID.Next())
		if err == nil {
			c.In = in(st, args[3])
			_, err = propose[any](s, st, c)
		}
		if !o.make || !wasDeleted(err) && !errors.Is(err, redisstream.ErrUnknown) ||
			s.awaitIfSealed(st.part) != nil || s.barrier(record.MetadataShard) != nil {
			break
		}
		st = nil
	}
	if err != nil {
		s.groupError(err, args[2], args[3])
		return
	}
	s.ok()
}

func xgroupDestroy(s *session, args [][]byte) {
	if st, ok := s.groupStream(args[2]); ok {
		s.submit(st, &redisstream.Destroy{In: in(st, args[3])})
		s.settle() // wait, so that later commands in the pipeline do not find the group
	}
}

func xgroupCreateConsumer(s *session, args [][]byte) { s.join(args, false) }
func xgroupDelConsumer(s *session, args [][]byte)    { s.join(args, true) }

// join creates a consumer, or deletes it if leave is set.
func (s *session) join(args [][]byte, leave bool) {
	st, ok := s.groupStream(args[2])
	if !ok {
		return
	}
	n, err := propose[int](s, st, &redisstream.Join{In: in(st, args[3]), Consumer: string(args[4]), Leave: leave})
	if err != nil {
		s.groupError(err, args[2], args[3])
		return
	}
	s.Int(int64(n))
}
