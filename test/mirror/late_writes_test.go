package mirror

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Offsets and settlements wait for the output that the source writes to a topic that is open here.
func TestLateWritesHoldPositions(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create in out --partitions 1")
	source.run("queue create work")
	check(t, publish(t.Context(), source.channel(), "", "work", amqp.Publishing{Body: []byte("job")}))
	from, to := connect(t, source.Kafka()), connect(t, target.Kafka())
	from.produce("in", 1, 20)
	from.produce("out", 1, 5)
	target.mirror(source.HTTP())
	for _, topic := range []string{"in", "out", "work"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.run("mirror failover " + name + " out")
	to.produce("out", 1, 30) // these are not the source's output
	from.commit("g", "in", 5)
	target.awaitOffsets()

	from.produce("out", 1, 15)
	from.commit("g", "in", 20)
	source.run("queue purge work")
	for _, topic := range []string{"first", "second"} { // whole rounds pass
		source.run("topic create " + topic)
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.awaitTopic("out", apitypes.TopicFailedOver, "hold back all offsets")
	if got := to.committed("g"); got != "5 -1 note" {
		t.Errorf("the offset is %q before the output is here", got)
	}
	target.prints("0 to 1", "queue describe work")

	target.run("mirror diverged " + name)
	target.awaitOffsets()
	if got := to.committed("g"); got != "20 -1 note" {
		t.Errorf("the offset is %q after the output was saved", got)
	}
}
