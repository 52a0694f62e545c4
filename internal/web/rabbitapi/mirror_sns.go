package rabbitapi

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// This file lets a mirror change the attributes of SNS topics and subscriptions in place. Replacing a topic
// would delete this cluster's own bindings of it, and a replaced subscription would miss messages.

// splitSNS separates the SNS attributes, each as JSON, from the other arguments.
func splitSNS(all arguments) (attributes map[string]string, others arguments) {
	attributes, others = map[string]string{}, arguments{}
	for name, value := range all {
		if strings.HasPrefix(name, "x-sns-") {
			attributes[name] = text(value)
		} else {
			others[name] = value
		}
	}
	return attributes, others
}

// withoutSNS returns a copy without SNS attributes, which is the binding's identity in a mirror.
func (x *bindingInfo) withoutSNS() *bindingInfo {
	bare := *x
	_, bare.Arguments = splitSNS(x.Arguments)
	return &bare
}

// snsParts returns the SNS attributes of an exchange or a binding, and the JSON of the rest. Other
// definitions have neither.
func snsParts(value any) (attributes map[string]string, rest string) {
	switch x := value.(type) {
	case *exchangeInfo:
		bare := *x
		attributes, bare.Arguments = splitSNS(x.Arguments)
		return attributes, text(&bare)
	case *bindingInfo:
		attributes, _ = splitSNS(x.Arguments)
		return attributes, text(x.withoutSNS())
	}
	return nil, ""
}

// differsInSNS reports whether two definitions differ in SNS attributes and in nothing else.
func differsInSNS(a, b any) bool {
	attributesA, restA := snsParts(a)
	attributesB, restB := snsParts(b)
	return restA == restB && !maps.Equal(attributesA, attributesB)
}

// alterShared gives the local exchange or binding the SNS attributes of the source's. It blocks.
func alterShared(b *broker.Broker, value any) error {
	err := broker.Await(func(done func(error)) {
		switch x := value.(type) {
		case *exchangeInfo:
			if spec, err := x.spec(); err != nil {
				done(err)
			} else {
				b.Metadata.CopySNSTopic(spec, done)
			}
		case *bindingInfo:
			if binding, err := x.binding(); err != nil {
				done(err)
			} else {
				b.Metadata.CopySubscription(binding, done)
			}
		default:
			done(nil)
		}
	})
	if err != nil {
		return fmt.Errorf("changing %s: %w", describeShared(value), err)
	}
	return nil
}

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
		attributes, _ := splitSNS(x.Arguments)
		here := b.Metadata.Exchange(x.Vhost, x.Name)
		if len(attributes) == 0 || here == nil || here.Arguments.SNSAttributes() != nil || owned[exchangeKey(objectID{x.Vhost, x.Name})] {
			continue
		}
		if b.Metadata.HasDenial(x.Vhost, x.Name) || x.Vhost == metadata.DefaultTenant && slices.Contains(d.RestrictedTopics, x.Name) {
			displaced[objectID{x.Vhost, x.Name}] = true
			err = fmt.Errorf("the SNS topic '%s' has a denial, and a plain exchange here has its name: delete that exchange", x.Name)
		}
	}
	return slices.DeleteFunc(wanted, func(x sharedDefinition) bool {
		binding, ok := x.value.(*bindingInfo)
		return ok && binding.binds(func(exchange objectID) bool { return displaced[exchange] })
	}), err
}
