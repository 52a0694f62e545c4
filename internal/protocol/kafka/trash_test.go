package kafka

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestDeletionsWithTheTrash(t *testing.T) {
	brokertest.WithTrash(t, TestDeletedTopicEndsTheWait, TestRecreatedTopicStartsFresh,
		TestDeletedTopicsStayAway, TestDeleteTopicsAtEveryVersion)
}
