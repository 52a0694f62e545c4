package queuecmd

import (
	"strings"
	"testing"
)

func TestPurgeNamesTheDeadLettersThatStay(t *testing.T) {
	if got := purgeReport("q", 2, 0); got != "queue q purged of 2 messages" {
		t.Error(got)
	}
	if got := purgeReport("q", 0, 1); !strings.Contains(got, "not purged: 1 dead letter waiting") {
		t.Error(got)
	}
}
