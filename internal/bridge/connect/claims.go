package connect

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// checkClaim refuses a configuration that needs what another connector has; see plugin.Exclusive. A deleted
// connector has nothing, so that a new one can take over from it.
//
// A sink's task checks again before it runs: two requests may have been validated at the same time, and a new
// topic may match two expressions. Of two such sinks, at least the one that was stored last sees the other.
func (s *Service) checkClaim(u *setup, tenant, name string, config rest.Config) {
	own, claims := u.connector.(plugin.Exclusive)
	if !claims {
		return
	}
	setting, what := own.Claim()
	topics := s.claimedTopics(tenant, config)
	for _, c := range s.All() {
		if c.spec.Deleted != 0 || c.Tenant() == tenant && c.Name() == name || s.Class(c.spec.Config[className]) != u.class {
			continue
		}
		thing := u.redact(what)
		if u.class.Sink {
			others := s.claimedTopics(c.Tenant(), c.spec.Config)
			i := slices.IndexFunc(others, func(topic string) bool { _, shared := slices.BinarySearch(topics, topic); return shared })
			if i < 0 {
				continue
			}
			thing = fmt.Sprintf("for the topic %q, %s", others[i], thing)
		}
		if other, _, err := instance[plugin.Exclusive](s, c); err == nil {
			if _, theirs := other.Claim(); theirs == what {
				u.refuse(setting, "%s belongs to the connector %q: choose another, or delete that connector", thing, c.Name())
			}
		}
	}
}

// checkTopics refuses a configuration whose sink cannot write its topics; see plugin.TopicChecker.
func (s *Service) checkTopics(u *setup, tenant string, config rest.Config) {
	if checker, checks := u.connector.(plugin.TopicChecker); checks {
		u.addError(u.parts[0], checker.CheckTopics(s.claimedTopics(tenant, config)))
	}
}

// claimedTopics returns the sorted names of the topics that a sink reads or waits for.
func (s *Service) claimedTopics(tenant string, config rest.Config) []string {
	subscribed, _ := subscriptionOf(config) // setUp has checked it
	names := slices.Clone(subscribed.names)
	for t := range subscribed.topics(s.broker.Metadata, tenant) {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	return names
}
