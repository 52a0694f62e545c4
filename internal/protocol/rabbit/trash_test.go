package rabbit_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestDeletionsWithTheTrash(t *testing.T) {
	brokertest.WithTrash(t, TestCancel, TestDeadLetterToSNSTopic, TestLimitOfQueues, TestStreamIsDeletedUnderItsConsumers)
}
