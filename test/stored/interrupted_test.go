package stored

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestWriteInterrupted writes a folder whose WAL ends with operations that take several commits. The test that opens it
// cuts the WAL after each of their entries, as a power cut would.
func TestWriteInterrupted(t *testing.T) {
	t.Parallel()
	w := beginWith(t, nil)
	w.redis("", "ZADD due 1 member", "SET value string", "XADD out 1-1 a other", "XADD stream 1-1 a entry")
	ch := w.channel("/")
	_, err := ch.QueueDeclare("queue", true, false, false, false, nil)
	w.must(err)
	w.createTopic("topic", 2)
	w.must(w.kafka.ProduceSync(w.ctx, append(records("topic", 0), records("topic", 1)...)...).FirstErr())

	w.redis("", "SET marker the-cuts-begin-here",
		"MULTI", "ZREM due member", "XADD out 2-1 a member", "EXEC",
		"MULTI", "DEL value", "XADD out 3-1 a string", "EXEC",
		"DEL stream")
	_, err = ch.QueueDelete("queue", true, true, false)
	w.must(err)
	w.deleteTopic("topic")
	w.server.Kill()
	w.pack(w.server.Data(), "interrupted")
}

// deleteTopic deletes a topic permanently. The command line would keep it in the trash.
func (w *world) deleteTopic(name string) {
	w.t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(w.ctx, w.kafka)
	w.must(err)
	w.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}
