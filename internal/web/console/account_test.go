package console_test

import (
	"net/url"
	"testing"
)

func TestQueuePageDrawsWhereMessagesWent(t *testing.T) {
	w := start(t)
	w.queue("failed", "")
	q := w.queue("work", "failed")
	for range 5 {
		w.send(q, "x")
	}
	w.kill(q, 2)
	w.do("purge", url.Values{"name": {"work"}})
	w.see("queue?name=work", "5 received; 0 still here; 2 rejected, dead-lettered; 3 purged",
		"Offsets 0 to 1 of work/0: rejected, dead-lettered to failed")
	w.work("redrive", url.Values{"name": {"failed"}, "to": {"work"}}, "2 messages redriven")
	w.see("queue?name=failed", "2 received; 0 still here; 2 moved")
}
