package shovel

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Component is the parameter component for shovels.
const Component = "shovel"

// Options holds the shovels' dependencies.
type Options struct {
	Broker *broker.Broker
	Dialer *link.Dialer
	Logger *slog.Logger
}

// Shovels runs this node's shovels. It is safe for concurrent use.
type Shovels struct {
	opts  Options
	fleet link.Fleet[metadata.ParameterKey, string, *shovel] // configured by the parameters' values
}

// Status describes a shovel.
type Status struct {
	Vhost, Name string
	link.Status
	// Config is the shovel's configuration. Source and Destination are the URIs of the
	// connected servers, without secrets.
	Config              *Config
	Source, Destination string
	// Moved is how many messages the destination has taken since the parameter was set,
	// or the server started.
	Moved uint64
}

// New creates a Shovels. No shovel runs until Run is called.
func New(o Options) *Shovels { return &Shovels{opts: o} }

// Run runs a shovel for each parameter until ctx is done. It returns once all have
// stopped.
func (s *Shovels) Run(ctx context.Context) {
	defer s.fleet.Wait()
	for {
		wanted, changed := s.wanted()
		s.fleet.Adjust(ctx, wanted, func(k metadata.ParameterKey, value string, r *link.Runner) *shovel {
			return newShovel(&s.opts, k, value, r)
		})
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// wanted returns the values of the shovels' parameters, and a channel that is closed on the next change.
func (s *Shovels) wanted() (map[metadata.ParameterKey]string, <-chan struct{}) {
	parameters, changed := s.opts.Broker.Metadata.WatchParameters()
	values := map[metadata.ParameterKey]string{}
	for _, p := range parameters {
		if p.Component == Component {
			values[p.Key] = string(p.Value)
		}
	}
	return values, changed
}

// Status describes all shovels, sorted by vhost and name. It leaves out a deleted shovel at once, although Run
// stops that shovel a moment later.
func (s *Shovels) Status() []Status {
	var list []Status
	wanted, _ := s.wanted()
	for _, sh := range s.fleet.Members() {
		if _, ok := wanted[sh.key]; ok {
			list = append(list, sh.now())
		}
	}
	slices.SortFunc(list, func(a, b Status) int { return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name)) })
	return list
}

// Restart makes a shovel reconnect immediately and reports whether it exists.
func (s *Shovels) Restart(vhost, name string) bool {
	for _, sh := range s.fleet.Members() {
		if route.TenantName(sh.key.Tenant) == vhost && sh.key.Name == name {
			sh.Restart()
			return true
		}
	}
	return false
}
