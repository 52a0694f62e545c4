package rabbitapi

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/regex"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file keeps a denied user's definitions at a standby from reaching an SNS topic that a mirror copies.

// isUnprotected reports whether a local definition is an exchange to which a denied user may have bound. It must not become
// a topic in place, because the source's administrator has not seen this cluster's bindings.
func isUnprotected(b *broker.Broker, value any) bool {
	x, ok := value.(*exchangeInfo)
	if !ok {
		return false
	}
	t := b.Metadata.SNSTopic(x.Vhost, x.Name)
	return t != nil && b.Metadata.CheckProtected(t) != nil
}

// trust accepts the local routes that the source has too. The source has checked them against its denials.
func (d *sharedDocument) trust(local []sharedDefinition) metadata.Trust {
	here, same := map[mirror.Key][]byte{}, map[metadata.Referrer]bool{}
	for _, x := range local {
		here[x.key] = x.text
	}
	for _, x := range d.shared() {
		if !bytes.Equal(here[x.key], x.text) {
			continue
		}
		if p, ok := x.value.(*policyInfo); ok && p.Vhost == metadata.DefaultTenant {
			same[p.referrer()] = true
		} else if e, ok := x.value.(*exchangeInfo); ok && e.Vhost == metadata.DefaultTenant {
			same[e.referrer()] = true
		}
	}
	return func(r metadata.Referrer) bool {
		return same[r] || r.Kind == metadata.ByQueue && d.DeadLetterTopics[r.Name] == r.Route
	}
}

// withoutDisplacedTopics removes the bindings of each SNS topic with a denial whose name a plain exchange of this
// cluster has taken: a denied user could use them. The error names such a topic, so that a promotion waits.
func (d *sharedDocument) withoutDisplacedTopics(b *broker.Broker, wanted []sharedDefinition, owned map[mirror.Key]bool) (_ []sharedDefinition, err error) {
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
		binding, ok := x.value.(*bindingInfo)
		return ok && binding.binds(func(exchange objectID) bool { return displaced[exchange] })
	}), err
}

// withoutLocalUpstreams holds back a policy or an SNS topic with a denial whose import would federate that topic from
// an upstream of this cluster. Upstreams are not copied, so a denied user may have defined it.
func (d *sharedDocument) withoutLocalUpstreams(b *broker.Broker, imported []sharedDefinition) (_ []sharedDefinition, err error) {
	parameters, held := allParameters(b, []string{metadata.DefaultTenant}), map[any]error{}
	for i := range d.Policies {
		p := &d.Policies[i]
		used := slices.IndexFunc(parameters, func(x parameterInfo) bool { return p.mayUse(&x) })
		if used < 0 || p.Vhost != metadata.DefaultTenant || p.ApplyTo != route.ToAll && p.ApplyTo != route.ToExchanges {
			continue
		}
		pattern, invalid := regex.Compile(p.Pattern) // the import reports the error
		for j := range d.Exchanges {
			if x := &d.Exchanges[j]; invalid == nil && pattern.Match(x.Name) && d.restricts(b, x) {
				held[p] = fmt.Errorf("policy '%s' would federate the SNS topic '%s', which has a denial, from this cluster's %s '%s': "+
					"delete that, and define it again once the policy and the topic are copied", p.Name, x.Name, parameters[used].Component, parameters[used].Name)
				if !b.Metadata.IsRestrictedSNSTopic(x.Vhost, x.Name) {
					held[x] = held[p]
				}
			}
		}
	}
	imported = slices.DeleteFunc(imported, func(x sharedDefinition) bool {
		err = cmp.Or(err, held[x.value])
		return held[x.value] != nil
	})
	return imported, err
}

// restricts reports whether an exchange of the source is an SNS topic with a denial, there or here.
func (d *sharedDocument) restricts(b *broker.Broker, x *exchangeInfo) bool {
	attributes, _ := splitSNS(x.Arguments)
	_, atSource := slices.BinarySearch(d.RestrictedTopics, x.Name)
	return len(attributes) > 0 && x.Vhost == metadata.DefaultTenant && (atSource || b.Metadata.HasDenial(x.Vhost, x.Name))
}
