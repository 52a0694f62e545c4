package opstest

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestHealthOfFailingWorkers(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"SQS poison message": findPoisonMessage, "dropped rejections": findDroppedRejections})
}

// The message is in flight at every observation, and another one was acknowledged since the last.
func findPoisonMessage(n *node) {
	const send = `{"QueueUrl":"poisoned","MessageBody":"x"}`
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"poisoned"}`)
	n.aws("AmazonSQS.SendMessage", send)
	handle := n.receiveSQS("poisoned")
	n.eventually("the finding names the message", func() bool {
		n.aws("AmazonSQS.ChangeMessageVisibility", `{"QueueUrl":"poisoned","VisibilityTimeout":0,"ReceiptHandle":"`+handle+`"}`)
		handle = n.receiveSQS("poisoned")
		n.aws("AmazonSQS.SendMessage", send)
		n.deleteSQS("poisoned", n.receiveSQS("poisoned"))
		n.awaitStats("poisoned", func(s queues.QueueStats) bool { return s.Held() == 1 })
		found, lines := n.alarms("poisoned")
		return slices.Equal(lines, texts("poisoned READER_BEHIND failing")) && strings.Contains(found[0].Message, "which has failed") &&
			slices.Contains(found[0].Evidence, apitypes.Evidence{Name: "offset", Value: "0"})
	})
	n.deleteSQS("poisoned", handle)
	n.raises("poisoned")
}

func findDroppedRejections(n *node) {
	n.cli("queue", "create", "refused")
	n.cli("health", "expect", "queue/refused", "--max-lag", "1ms")
	w := n.startWorker("refused", 1)
	n.eventually("the loss is reported", func() bool {
		n.publishJobs("refused", 1)
		w.reject()
		_, lines := n.alarms("refused")
		return slices.Contains(lines, "refused MESSAGES_LOST rejected")
	})
	n.cli("check", "losses", "refused")
}
