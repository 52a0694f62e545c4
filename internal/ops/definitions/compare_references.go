package definitions

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The namespaces in which an entry of a file refers to other objects.
const (
	inVhosts    = "vhost"
	inExchanges = "exchange"
	inQueues    = "queue"
)

// reference names an object. A vhost has no name within its vhost.
type reference struct{ namespace, vhost, name string }

// listedObjects are the objects that the earlier entries of a dry run would create, each with its entry.
type listedObjects map[reference]any

// add notes the object of an entry that the server lacks. It fails if the entry needs another object
// that neither the server nor the file has, or binds a target that does not suit its topic.
func (l listedObjects) add(b *broker.Broker, entry any) error {
	var own reference
	switch x := entry.(type) {
	case *Vhost:
		l[reference{inVhosts, x.Name, ""}] = entry
		return nil
	case *Binding:
		return l.checkBinding(b, x)
	case *Exchange:
		own = reference{inExchanges, x.Vhost, x.Name}
	case *snsTopicInfo:
		own = reference{inExchanges, x.Vhost, x.Name}
	case *topicInfo:
		own = reference{inQueues, x.Vhost, x.Name}
	case *Queue:
		own = reference{inQueues, x.Vhost, x.Name}
	case *sqsInfo:
		own = reference{inQueues, x.Vhost, x.Name}
	case *redisInfo:
		own = reference{inQueues, x.Vhost, x.Name}
	case *kinesisInfo:
		own = reference{inQueues, x.Tenant, x.Name}
	default:
		return nil
	}
	if l[own] == nil { // the first entry creates the object; later ones add another protocol's settings
		l[own] = entry
	}
	return l.need(reference{inVhosts, own.vhost, ""}, b.Metadata.Tenant(own.vhost))
}

// need returns nil if the server or the file has an object.
func (l listedObjects) need(r reference, onServer bool) error {
	if onServer || l[r] != nil {
		return nil
	}
	return fmt.Errorf("neither the server nor the file has the %s '%s'", r.namespace, cmp.Or(r.name, r.vhost))
}

// checkSubscription checks the ends of a subscription in the same order as Metadata.Subscribe.
func (l listedObjects) checkSubscription(b *broker.Broker, x *subscriptionInfo) error {
	if b.Metadata.SNSTopic(x.Vhost, x.Topic) == nil && l[reference{inExchanges, x.Vhost, x.Topic}] == nil {
		return errNoSNSTopic(x.Topic)
	}
	if err := l.need(reference{inQueues, x.Vhost, x.Queue}, b.Metadata.TopicOf(x.Vhost, x.Queue) != nil); err != nil {
		return err
	}
	_, isTopic := l[reference{inQueues, x.Vhost, x.Queue}].(*topicInfo)
	grouped := !isTopic && strings.HasSuffix(x.Queue, ".fifo")
	if q := b.Queue(x.Vhost, x.Queue); q != nil {
		grouped = q.Settings() != nil && q.Settings().Grouped
	}
	var definition *route.Queue
	if t := b.Metadata.TopicOf(x.Vhost, x.Queue); t != nil {
		definition = t.Definition
	}
	var err error
	partitions := l.partitions(b, x.Vhost, x.Queue)
	if l.isFIFOTopic(b, x.Vhost, x.Topic) {
		err = metadata.CheckFIFOPartitions(x.Topic, x.Queue, partitions)
	} else if grouped {
		err = metadata.ErrFIFOQueue
	}
	return cmp.Or(err, metadata.CheckEndpoint(x.Queue, definition, partitions))
}

func (l listedObjects) checkBinding(b *broker.Broker, x *Binding) error {
	if x.Kind != "queue" || !l.isFIFOTopic(b, x.Vhost, x.Source) {
		return nil
	}
	return metadata.CheckFIFOPartitions(x.Source, x.Destination, l.partitions(b, x.Vhost, x.Destination))
}

// isFIFOTopic reports whether an exchange would be an SNS FIFO topic after the import.
func (l listedObjects) isFIFOTopic(b *broker.Broker, vhost, name string) bool {
	switch x := l[reference{inExchanges, vhost, name}].(type) {
	case *snsTopicInfo:
		return strings.HasSuffix(name, ".fifo")
	case *Exchange:
		spec, err := x.spec()
		return err == nil && strings.EqualFold(spec.Arguments.SNSAttribute(route.FIFOTopic), "true")
	}
	t := b.Metadata.SNSTopic(vhost, name)
	return t != nil && t.FIFO
}

// partitions returns the number of partitions that a topic, queue or stream would have after the import.
func (l listedObjects) partitions(b *broker.Broker, vhost, name string) int {
	if t := b.Metadata.TopicOf(vhost, name); t != nil {
		return len(t.Partitions)
	}
	switch x := l[reference{inQueues, vhost, name}].(type) {
	case *topicInfo:
		if x.Partitions == nil || *x.Partitions == -1 {
			return int(b.DefaultPartitions())
		}
		return int(*x.Partitions)
	case *kinesisInfo:
		return x.InitialShards()
	}
	return 1
}
