package kafka

import "github.com/polylog-mq/polylog/internal/state/access"

// A fetch is authorized when it arrives. Its guard then calls one of the functions below if the
// rights change. They mark the partitions that the client may no longer read, since the others are
// still served, and return access.ErrDenied if they have marked any.

func (f *fetchCall) refuseRevoked() (err error) {
	for i := range f.parts {
		p := &f.parts[i]
		if p.refused != errNone {
			continue
		}
		_, p.refused = f.topic(p.fetchKey)
		if p.refused != errNone {
			err = access.ErrDenied
		}
	}
	return err
}

func (s *shareCall) refuseRevoked() (err error) {
	member := s.allows(access.Consume, access.Group, s.who.group)
	for i := range s.named {
		p := &s.named[i]
		if !p.fetch || p.refused != errNone {
			continue
		}
		t := s.server.opts.Broker.Metadata.TopicByID(p.topic)
		if t != nil && (!member || !s.allows(access.Consume, access.Topic, t.Name)) {
			p.refused, err = errTopicAuthorizationFailed, access.ErrDenied
		}
	}
	return err
}
