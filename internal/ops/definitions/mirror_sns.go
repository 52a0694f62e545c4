package definitions

import (
	"fmt"
	"maps"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
)

// This file lets a mirror change the attributes of SNS topics and subscriptions in place. Replacing a topic
// would delete this cluster's own bindings of it, and a replaced subscription would miss messages.

// splitSNS separates the SNS attributes, each as JSON, from the other arguments.
func splitSNS(all Arguments) (attributes map[string]string, others Arguments) {
	attributes, others = map[string]string{}, Arguments{}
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
func (x *Binding) withoutSNS() *Binding {
	bare := *x
	_, bare.Arguments = splitSNS(x.Arguments)
	bare.Author, bare.ByName = "", false
	return &bare
}

// snsParts returns the SNS attributes of an exchange or a binding, and the JSON of the rest. Other
// definitions have neither.
func snsParts(value any) (attributes map[string]string, rest string) {
	switch x := value.(type) {
	case *Exchange:
		bare := *x
		attributes, bare.Arguments = splitSNS(x.Arguments)
		return attributes, text(&bare)
	case *Binding:
		attributes, _ = splitSNS(x.Arguments)
		attributes["polylog_author"], attributes["polylog_by_name"] = x.Author, text(x.ByName) // these change in place too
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
		case *Exchange:
			if spec, err := x.spec(); err != nil {
				done(err)
			} else {
				b.SNS.CopyTopic(spec, done)
			}
		case *Binding:
			if binding, err := x.binding(); err != nil {
				done(err)
			} else {
				b.SNS.CopySubscription(binding, done)
			}
		default:
			done(nil)
		}
	})
	if err != nil {
		return fmt.Errorf("changing %s: %w", sharedKindOf(value).name(value), err)
	}
	return nil
}
