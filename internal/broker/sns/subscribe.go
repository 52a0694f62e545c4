package sns

import (
	"bytes"
	"cmp"
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file chooses the command that stores an SNS subscription, whichever entry point asks for it.

// subscribing is a request for a subscription that may already exist.
type subscribing struct {
	wanted route.PutSubscription
	// mayWait makes the subscription go by name if its queue does not exist.
	mayWait bool
	// throughSNS applies SNS's rules: the queue must suit SQS, and any of its bindings counts as the subscription.
	// A second one with another key would deliver what the first filters out.
	throughSNS bool
	// session is the caller's, as in Bind.
	session uint64
	// repeats returns nil if the request may stand for an existing binding.
	repeats func(*route.Binding) error
}

// authorOf returns the user for whom a client acts, or "".
func authorOf(client shard.Client) string {
	if c, ok := client.(metadata.UserClient); ok {
		return c.Principal().Name
	}
	return ""
}

// subscribe checks a subscription, and creates it unless it exists. done gets the existing or the new binding.
func (x *Service) subscribe(client shard.Client, r *subscribing, done func(*route.Binding, error)) {
	var existing *route.Binding
	x.group.ChangeRoutes(client, nil, func() (cmd route.Command, err error) {
		cmd, existing, err = x.subscribeCommand(client, r)
		return cmd, err
	}, func(result route.Result, err error) {
		switch b := cmp.Or(result.Binding, existing); {
		case errors.Is(err, route.ErrStale), errors.Is(err, route.ErrUnknownBinding):
			x.subscribe(client, r, done)
		case err != nil:
			done(nil, err)
		default:
			done(b, r.repeats(b)) // a concurrent request may have created it
		}
	})
}

// subscribeCommand returns the command for a request, or nil, and the binding that the request repeats. Only the
// group's loop calls it.
func (x *Service) subscribeCommand(client shard.Client, r *subscribing) (route.Command, *route.Binding, error) {
	c := r.wanted
	to := x.group.Catalog().Lookup(c.Tenant, c.Destination)
	c.ByName = c.ByName || r.mayWait && to == nil
	if err := x.checkSubscription(&c, nil, r.session); err != nil {
		return nil, nil, err
	}
	candidates := x.subscriptionsOf(&c.Ends)
	old := route.FindSubscriptionOf(candidates, c.Key, c.Arguments)
	if r.throughSNS {
		if to != nil {
			if err := CheckEndpoint(to.Name, metadata.DefinitionOf(to), len(to.Partitions)); err != nil {
				return nil, nil, err
			}
		} else if strings.HasSuffix(c.Destination, ".fifo") && !strings.HasSuffix(c.Source, ".fifo") {
			return nil, nil, ErrFIFOQueue
		}
		if len(candidates) > 0 {
			old = candidates[0]
		}
	}
	if old != nil {
		return x.takeOver(client, old, &c), old, r.repeats(old)
	}
	return &c, nil, nil
}

// takeOver returns the command for a request that repeats a subscription, or nil. The caller, whose rights have just
// been checked, becomes the author of one that has none or goes by name.
func (x *Service) takeOver(client shard.Client, old *route.Binding, c *route.PutSubscription) route.Command {
	c.Key, c.Arguments, c.ByName = old.Key, old.Arguments, c.ByName && old.Queue != ""
	isPlainBinding := old.Arguments.SNSAttributes() == nil
	if isPlainBinding || old.HasAuthor && old.Queue == "" || x.meta.CopyRefusal(client, &route.Unbind{Ends: c.Ends}) != nil {
		return nil
	}
	return replacement(old, c)
}

// replacement returns the command that replaces a binding by c, or nil if that would change nothing.
func replacement(old *route.Binding, c *route.PutSubscription) route.Command {
	if bytes.Equal(old.Arguments, c.Arguments) && old.HasAuthor && old.Author == c.Author && c.ByName == (old.Queue != "") {
		return nil
	}
	c.Number, c.Was = old.Number, old.Arguments
	return c
}

// subscriptionsOf returns the bindings between an exchange and a queue, which need not exist. Only the metadata group's loop
// calls it.
func (x *Service) subscriptionsOf(e *route.Ends) []*route.Binding {
	source := x.group.Routes().Snapshot().Exchange(e.Tenant, e.Source)
	if source == nil {
		return nil
	}
	var id record.TopicID
	if t := x.group.Catalog().Lookup(e.Tenant, e.Destination); t != nil {
		id = t.ID
	}
	return x.group.Routes().SubscriptionsOf(source.ID, id, e.Destination)
}
