package redis

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// authorize returns nil if the client may perform an action on a resource. A right on a topic covers
// the key topic:{n}, but not an older string or sorted set that has this name.
func (s *session) authorize(a access.Action, t access.Type, name string) error {
	r := access.Resource{Tenant: s.tenant, Type: t, Name: name, Naming: access.RedisKey}
	err := s.server.opts.Access.Authorize(s.principal, a, r)
	if err != nil || !strings.HasSuffix(name, "}") || s.streak.command.onlyForStreams() {
		return err
	}
	r.Naming = access.OwnName
	if err := s.server.opts.Access.Authorize(s.principal, a, r); err != nil && s.mayHoldValue([]byte(name)) {
		return err
	}
	return nil
}

// mayHoldValue returns false if a key is known to hold no string or sorted set. It blocks.
func (s *session) mayHoldValue(key []byte) bool {
	if s.barrier(s.server.opts.Broker.Items.ItemShard(s.itemKey(key), true)) != nil {
		return true
	}
	i, err := s.value(key)
	return i != nil || err != nil
}

// denial returns why the client may not run a command on these keys, "" if it may.
func (s *session) denial(c *command, keys [][]byte) string {
	if c.cluster != 0 && !s.allows(c.cluster, access.Cluster, "") {
		return refusal(s.principal, c.full, false)
	}
	for _, key := range keys {
		if c.needs != 0 && !s.allows(c.needs, access.Topic, string(key)) {
			return refusal(s.principal, c.full, true)
		}
	}
	return ""
}

// commandDenial is like s.denial, but checks the keys, the channels and the consumer group
// that the command names.
func (s *session) commandDenial(c *command, args [][]byte) string {
	if c.onChannels != 0 {
		return s.channelDenial(c, args)
	}
	if text := s.denial(c, c.keysOf(args)); text != "" || c.groupArg == 0 {
		return text
	}
	return s.groupDenial(c, args[c.groupArg])
}

// groupDenial returns why the client may not run a command on a consumer group, "" if it may.
// Permission on a stream covers its groups, so only an explicit deny rule applies.
func (s *session) groupDenial(c *command, group []byte) string {
	a := access.Consume
	if c.needs == access.Describe {
		a = access.Describe
	}
	if s.denied(a, access.Group, group) || c.full == "xgroup|destroy" && s.denied(access.Delete, access.Group, group) {
		return "NOPERM User " + s.principal.String() + " has no permissions to run the '" + c.full + "' command on this consumer group"
	}
	return ""
}

// guardedCommand is the command whose rights the session's guard checks.
type guardedCommand struct {
	command *command // nil between commands
	args    [][]byte
	group   []byte // of XREADGROUP, whose position among the arguments varies
}

// deniedError is a refusal of the session's guard. Its text is the whole error reply.
type deniedError string

func (e deniedError) Error() string { return string(e) }

func (deniedError) Unwrap() error { return access.ErrDenied }

// authorizeGuarded is the decision of the session's guard.
func (s *session) authorizeGuarded() error {
	x := &s.guarded
	text := s.commandDenial(x.command, x.args)
	if text == "" && x.group != nil {
		text = s.groupDenial(x.command, x.group)
	}
	if text != "" {
		return deniedError(text)
	}
	return nil
}

// stillMay authorizes a command again just before it runs, if it was queued in a transaction or
// this node has since learned of new rights or topics. If the command is refused, it writes the
// error reply.
func (s *session) stillMay(c *command, args [][]byte) bool {
	s.guarded = guardedCommand{command: c, args: args}
	if s.multi.running {
		s.guard.Forget()
	}
	return !s.failed(s.guard.Check())
}

// checkReader returns the refusal of a command that reads entries for its client. Other commands
// read only to plan their writes.
func (s *session) checkReader() error {
	if c := s.guarded.command; c == nil || c.needs != access.Consume {
		return nil
	}
	return s.guard.Check()
}

// shadowed reports whether a key of the form topic:{number}, which was resolved to a partition,
// has since become the name of a topic of its own. Permissions are then checked against the new
// topic, so the session must drop the cached partition.
func (s *session) shadowed(st *stream, key []byte) bool {
	return !st.alone && s.server.opts.Broker.Metadata.TopicOf(s.tenant, string(key)) != nil
}
