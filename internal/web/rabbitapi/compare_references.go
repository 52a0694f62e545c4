package rabbitapi

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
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
// that neither the server nor the file has.
func (l listedObjects) add(b *broker.Broker, entry any) error {
	var own reference
	switch x := entry.(type) {
	case *vhostInfo:
		l[reference{inVhosts, x.Name, ""}] = entry
		return nil
	case *subscriptionInfo:
		return l.checkSubscription(b, x)
	case *exchangeInfo:
		own = reference{inExchanges, x.Vhost, x.Name}
	case *snsTopicInfo:
		own = reference{inExchanges, x.Vhost, x.Name}
	case *topicInfo:
		own = reference{inQueues, x.Vhost, x.Name}
	case *queueInfo:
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
	l[own] = entry
	return l.need(reference{inVhosts, own.vhost, ""}, b.Metadata.Tenant(own.vhost))
}

// need returns nil if the server or the file has an object.
func (l listedObjects) need(r reference, onServer bool) error {
	if onServer || l[r] != nil {
		return nil
	}
	return fmt.Errorf("neither the server nor the file has the %s '%s'", r.namespace, cmp.Or(r.name, r.vhost))
}

func (l listedObjects) checkSubscription(b *broker.Broker, x *subscriptionInfo) error {
	if b.Metadata.SNSTopic(x.Vhost, x.Topic) == nil && l[reference{inExchanges, x.Vhost, x.Topic}] == nil {
		return errNoSNSTopic(x.Topic)
	}
	if err := l.need(reference{inQueues, x.Vhost, x.Queue}, b.Metadata.TopicOf(x.Vhost, x.Queue) != nil); err != nil {
		return err
	}
	if t, ok := l[reference{inQueues, x.Vhost, x.Queue}].(*topicInfo); ok && t.Partitions != nil {
		return metadata.CheckEndpoint(x.Queue, nil, int(*t.Partitions))
	}
	grouped := strings.HasSuffix(x.Queue, ".fifo")
	if q := b.Queue(x.Vhost, x.Queue); q != nil {
		grouped = q.Settings() != nil && q.Settings().Grouped
	}
	if grouped && !strings.HasSuffix(x.Topic, ".fifo") {
		return metadata.ErrFIFOQueue
	}
	return nil
}
