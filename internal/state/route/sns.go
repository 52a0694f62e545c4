package route

import (
	"bytes"
	"iter"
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
	RedrivePolicy      = "RedrivePolicy"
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

// FindSubscription returns the candidate that equals a binding, or else the first one that differs from
// it only in SNS attributes, or nil. An application thus still finds its binding after the attributes
// were changed through SNS.
func FindSubscription(candidates iter.Seq[*Binding], want *Binding) (found *Binding) {
	for b := range candidates {
		switch {
		case b.Source != want.Source || b.Dest != want.Dest || b.Queue != want.Queue || b.Key != want.Key:
		case bytes.Equal(b.Arguments, want.Arguments):
			return b
		case found != nil || b.Arguments.SNSAttributes() == nil && want.Arguments.SNSAttributes() == nil:
		case b.Arguments.hasOtherArguments(want.Arguments) && want.Arguments.hasOtherArguments(b.Arguments):
			found = b
		}
	}
	return found
}

// hasOtherArguments reports whether t has the arguments of o that are no SNS attributes. It compares
// values, because an export of definitions keeps neither their order nor the widths of numbers.
func (t Table) hasOtherArguments(o Table) bool {
	values := map[string]Value{}
	for name, v := range t.All() {
		values[string(name)] = v
	}
	for name, v := range o.All() {
		if has, ok := values[string(name)]; !bytes.HasPrefix(name, []byte(snsPrefix)) && (!ok || !has.Equal(v)) {
			return false
		}
	}
	return true
}

// UsableBySQS reports whether SQS and SNS know the queue: it must be durable, and not a stream.
func (q *Queue) UsableBySQS() bool { return q.Durable && !q.IsStream() }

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
	if b.Dest.Exchange != 0 {
		return
	}
	b.Wrapped = strings.EqualFold(b.Arguments.SNSAttribute(RawMessageDelivery), "false")
	if p, err := CompileFilter(b.Arguments.SNSAttribute(FilterPolicy), b.Arguments.SNSAttribute(FilterPolicyScope)); err == nil {
		b.Filter = p
	}
}

// selective reports whether the binding does not simply deliver every message to Dest.
func (b *Binding) selective() bool { return b.Filter != nil || b.Wrapped || b.Queue != "" }
