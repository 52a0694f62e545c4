package kafka

import "github.com/polylog-mq/polylog/internal/state/access"

// A fetch is authorized when it arrives, and again after each wait if rights have changed.

// refuseRevoked marks the partitions that the client may no longer read, and reports whether
// there are any.
func (f *fetchCall) refuseRevoked() (some bool) {
	was := f.rights
	if f.rights = f.server.opts.Broker.Metadata.AccessSnapshot(); f.rights == was {
		return false
	}
	for i := range f.parts {
		p := &f.parts[i]
		if p.refused != errNone {
			continue
		}
		if _, p.refused = f.topic(p.fetchKey); p.refused != errNone {
			some = true
		}
	}
	return some
}

// refuseRevoked is like fetchCall.refuseRevoked, for a ShareFetch that is about to acquire
// or send records.
func (s *shareCall) refuseRevoked() (some bool) {
	was := s.rights
	if s.rights = s.server.opts.Broker.Metadata.AccessSnapshot(); s.rights == was {
		return false
	}
	member := s.allows(access.Consume, access.Group, s.who.group)
	for i := range s.named {
		p := &s.named[i]
		t := s.server.opts.Broker.Metadata.TopicByID(p.topic)
		if p.fetch && p.part != nil && t != nil && (!member || !s.allows(access.Consume, access.Topic, t.Name)) {
			p.refused, some = errTopicAuthorizationFailed, true
		}
	}
	return some
}
