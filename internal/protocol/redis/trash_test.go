package redis

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestDeletionsWithTheTrash(t *testing.T) {
	brokertest.WithTrash(t, TestDialogues, TestAddWhileDeleted, TestConcurrentDeletesCountOnce, TestCreateGroupWhileDeleted,
		TestAReplyInPiecesEndsWithNullsIfTheStreamIsDeleted, TestWatchSeesAKeyThatCameAndWent)
}
