package group

// consumerType is the protocol type of Kafka's consumers, the only one whose
// subscriptions a broker may look into.
const consumerType = "consumer"

// subscription is the set of topics that a group's members want.
type subscription struct {
	topics map[string]struct{}
	target *topicIndex // used instead of s.topics in a Consumer group
	all    bool        // unknown: assume that all topics are subscribed
}

func (s subscription) has(topic string) bool {
	_, ok := s.topics[topic]
	return s.all || ok || s.target != nil && s.target.byName[topic] != nil
}

// Subscribed returns the sorted topics in a member's subscription metadata. ok is false if the
// metadata is malformed, or if the protocol type is not "consumer": the metadata of other types
// is opaque to the broker.
func Subscribed(protocolType string, metadata []byte) (topics []string, ok bool) {
	if protocolType != consumerType {
		return nil, false
	}
	e := embedded{b: metadata}
	e.int16()
	topics = e.names()
	if e.bad {
		return nil, false
	}
	return topics, true
}

// subscription reads what the members of a group of consumers subscribe to.
func (g *group) subscription() subscription {
	if g.kind == Consumer {
		return subscription{target: g.target.topics, all: g.target.epoch < g.generation}
	}
	s := subscription{topics: map[string]struct{}{}}
	if g.protocolType != consumerType {
		return s
	}
	for _, m := range g.members {
		if g.protocol == "" || !s.add(m.metadata(g.protocol)) {
			return subscription{all: true}
		}
	}
	return s
}

// add adds the topics of a consumer's metadata, and reports whether the metadata could be
// decoded.
func (s *subscription) add(metadata []byte) bool {
	names, ok := Subscribed(consumerType, metadata)
	for _, name := range names {
		s.topics[name] = struct{}{}
	}
	return ok
}
