package route

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/filterpolicy"
)

// An SNS topic is a fanout exchange, and a subscription is its binding to a queue (ADR 62). Their
// attributes are arguments, named snsPrefix and then as Amazon names them.
//
// Released versions took any such argument, so Apply refuses none: the broker checks them before
// it proposes a command, and an invalid one has no effect.

// snsPrefix begins the name of an argument that is an SNS attribute.
const snsPrefix = "x-sns-"

// The attributes that routing and publishing read.
const (
	FIFOTopic                 = "FifoTopic"
	ContentBasedDeduplication = "ContentBasedDeduplication"
	FIFOThroughputScope       = "FifoThroughputScope"
	// Region is the region in which a topic was created. Amazon has no such attribute.
	Region = "Region"

	RawMessageDelivery = "RawMessageDelivery"
	FilterPolicy       = "FilterPolicy"
	FilterPolicyScope  = "FilterPolicyScope"
)

// The values of FIFOThroughputScope and FilterPolicyScope, each default first.
const (
	ScopeTopic        = "Topic"
	ScopeMessageGroup = "MessageGroup"

	ScopeMessageAttributes = "MessageAttributes"
	ScopeMessageBody       = "MessageBody"
)

// SNSAttribute returns the value of an SNS attribute as text, "" if it is not set.
func (t Table) SNSAttribute(name string) string {
	for field, v := range t.All() {
		if rest, ok := bytes.CutPrefix(field, []byte(snsPrefix)); ok && string(rest) == name {
			return v.text()
		}
	}
	return ""
}

// SNSAttributes returns the SNS attributes by name, nil if there are none.
func (t Table) SNSAttributes() (all map[string]string) {
	for field, v := range t.All() {
		name, ok := bytes.CutPrefix(field, []byte(snsPrefix))
		if _, repeated := all[string(name)]; !ok || repeated {
			continue
		}
		if all == nil {
			all = map[string]string{}
		}
		all[string(name)] = v.text()
	}
	return all
}

// WithSNSAttributes returns a copy of a valid table in which the given SNS attributes, except empty
// ones, replace those that it had.
func (t Table) WithSNSAttributes(all map[string]string) (with Table) {
	for len(t) > 0 {
		name, _, rest, _ := cutField(t)
		if !bytes.HasPrefix(name, []byte(snsPrefix)) {
			with = append(with, t[:len(t)-len(rest)]...)
		}
		t = rest
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != "" {
			with = AppendText(with, snsPrefix+name, all[name])
		}
	}
	return with
}

// CompileFilter compiles a FilterPolicy for a FilterPolicyScope. The policy "" gives nil.
func CompileFilter(policy, scope string) (*filterpolicy.Policy, error) {
	switch {
	case policy == "":
		return nil, nil //nolint:nilnil // no policy is no error
	case scope == ScopeMessageBody:
		return filterpolicy.Compile([]byte(policy), filterpolicy.Body)
	}
	return filterpolicy.Compile([]byte(policy), filterpolicy.Attributes)
}

// interpretSubscription reads the SNS attributes of a fanout exchange's binding. Without
// RawMessageDelivery a binding is raw, as AMQP's clients expect.
func (b *Binding) interpretSubscription() {
	if b.Dest.Topic == 0 {
		return
	}
	b.Wrapped = strings.EqualFold(b.Arguments.SNSAttribute(RawMessageDelivery), "false")
	if p, err := CompileFilter(b.Arguments.SNSAttribute(FilterPolicy), b.Arguments.SNSAttribute(FilterPolicyScope)); err == nil {
		b.Filter = p
	}
}

// selective reports whether the binding does not deliver every message as it is.
func (b *Binding) selective() bool { return b.Filter != nil || b.Wrapped }
