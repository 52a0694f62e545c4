package redis

import "github.com/polylog-mq/polylog/internal/state/access"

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

// accessChanged reports, once for each change, whether rights or topics have changed since the
// current command was authorized.
func (s *session) accessChanged() bool {
	was := s.authorizedAt
	s.authorizedAt = s.server.opts.Broker.AccessVersion()
	return s.authorizedAt != was
}

// stillMay authorizes a command again just before it runs, if it was queued in a transaction or
// this node has since learned of new rights or topics. A refusal is answered.
func (s *session) stillMay(c *command, args [][]byte) bool {
	return !s.accessChanged() && !s.multi.running || !s.refused(s.denial(c, c.keysOf(args)))
}

// shadowed reports whether a key that was resolved to a partition has since become the name of
// a topic. Authorization then judges that topic, so the session must not keep the partition.
func (s *session) shadowed(st *stream, key []byte) bool {
	return !st.alone && s.server.opts.Broker.TopicOf(s.tenant, string(key)) != nil
}
