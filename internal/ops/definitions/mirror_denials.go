package definitions

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// This file keeps a denied user's definitions at a standby from reaching an SNS topic that a mirror copies.

// isUnprotected reports whether a local definition is an exchange to which a denied user may have bound. It must not become
// a topic in place, because the source's administrator has not seen this cluster's bindings.
func isUnprotected(b *broker.Broker, value any) bool {
	x, ok := value.(*Exchange)
	if !ok {
		return false
	}
	t := b.SNS.Topic(x.Vhost, x.Name)
	return t != nil && b.SNS.CheckProtected(t) != nil
}

// trust accepts the local routes that the source has too. The source has checked them against its denials.
// A queue must be a mirror's copy, since one of this cluster can hold a denied user's messages.
func (d *sharedDocument) trust(b *broker.Broker, local []sharedDefinition) metadata.Trust {
	here, same := map[mirror.Key][]byte{}, map[metadata.Referrer]bool{}
	for _, x := range local {
		here[x.key] = x.text
	}
	for _, x := range d.shared() {
		if !bytes.Equal(here[x.key], x.text) {
			continue
		}
		if p, ok := x.value.(*Policy); ok && p.Vhost == metadata.DefaultTenant {
			same[p.referrer()] = true
		} else if e, ok := x.value.(*Exchange); ok && e.Vhost == metadata.DefaultTenant {
			same[e.referrer()] = true
		}
	}
	return func(r metadata.Referrer) bool {
		if r.Kind != metadata.ByQueue {
			return same[r]
		}
		t := b.Metadata.TopicOf(metadata.DefaultTenant, r.Name)
		return t != nil && t.Mirror.Job != 0 && d.QueueRoutes[r.Name] == r.Route
	}
}

// withoutDisplacedTopics removes the bindings of each SNS topic with a denial whose name a plain exchange of this
// cluster has taken: a denied user could use them. The error names such a topic, so that a promotion waits.
func (d *sharedDocument) withoutDisplacedTopics(
	b *broker.Broker, wanted []sharedDefinition, owned map[mirror.Key]bool,
) (_ []sharedDefinition, err error) {
	displaced := map[objectID]bool{}
	for _, x := range d.Exchanges {
		here := b.Metadata.Exchange(x.Vhost, x.Name)
		if here == nil || here.Arguments.SNSAttributes() != nil || owned[exchangeKey(objectID{x.Vhost, x.Name})] {
			continue
		}
		if d.restricts(b, &x) {
			displaced[objectID{x.Vhost, x.Name}] = true
			err = fmt.Errorf("the SNS topic '%s' has a denial, and a plain exchange here has its name: delete that exchange", x.Name)
		}
	}
	return slices.DeleteFunc(wanted, func(x sharedDefinition) bool {
		binding, ok := x.value.(*Binding)
		return ok && binding.binds(func(exchange objectID) bool { return displaced[exchange] })
	}), err
}

// restricts reports whether an exchange of the source is an SNS topic with a denial, there or here.
func (d *sharedDocument) restricts(b *broker.Broker, x *Exchange) bool {
	attributes, _ := splitSNS(x.Arguments)
	_, atSource := slices.BinarySearch(d.RestrictedTopics, x.Name)
	return len(attributes) > 0 && x.Vhost == metadata.DefaultTenant && (atSource || b.Metadata.Frozen().WouldRestrict(x.Vhost, x.Name))
}
