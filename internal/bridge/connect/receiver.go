package connect

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// cachedPlugin is a connector's plugin, which is nil if its configuration cannot be used at this node.
type cachedPlugin struct {
	// at is the monotonic time of its creation.
	at  time.Duration
	get func() plugin.Connector
}

// Instantiate returns the plugin of a connector, for work outside its tasks, or nil if this node cannot use
// the configuration. It may read files. Callers share the plugin for pluginReuse, after which a changed
// secret takes effect.
func (s *Service) Instantiate(c *Connector) plugin.Connector {
	s.mu.Lock()
	now, cached := s.opts.Clock.Mono(), s.plugins[c.Revision()]
	if cached == nil || now-cached.at > pluginReuse {
		maps.DeleteFunc(s.plugins, func(_ uint64, old *cachedPlugin) bool { return now-old.at > pluginReuse })
		cached = &cachedPlugin{now, sync.OnceValue(func() plugin.Connector {
			if u := s.setUp(c.Tenant(), c.spec.Config); u.err() == nil {
				return u.connector
			}
			return nil
		})}
		s.plugins[c.Revision()] = cached
	}
	s.mu.Unlock()
	return cached.get()
}

// Owner returns the principal with whose rights a connector runs. It fails if that user was deleted.
func (s *Service) Owner(c *Connector) (access.Principal, error) {
	return s.broker.Metadata.PrincipalOf(c.job)
}

// receiverProblem returns why a plugin.Receiver cannot write, or "". Its task writes nothing, so it cannot tell.
func (s *Service) receiverProblem(c *Connector) string {
	receiver, is := s.Instantiate(c).(plugin.Receiver)
	if !is {
		return ""
	}
	name := receiver.Target()
	owner, err := s.Owner(c)
	if err == nil {
		err = s.authorize(owner, c.Tenant(), access.Produce, name)
	}
	if err != nil {
		return err.Error()
	}
	if meta := s.broker.Metadata; meta.TopicOf(c.Tenant(), name) == nil && (c.Tenant() != "" || meta.Topic(name) == nil) {
		return fmt.Sprintf("the topic or queue %q does not exist", name)
	}
	return ""
}
