package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/state/item"
)

func TestAWSMessagesNeedAKey(t *testing.T) {
	w := start(t)
	w.do("new-stream", url.Values{"name": {"clicks"}, "type": {"kinesis"}})
	w.do("new-queue", url.Values{"name": {"jobs.fifo"}, "type": {"sqs"}}, "Message group id")
	w.see("messages?name=clicks", "Partition key")
	for name, refusal := range map[string]string{"clicks": "needs a partition key", "jobs.fifo": "needs a message group id"} {
		for _, key := range []string{"", strings.Repeat("k", 257)} {
			w.refused(http.MethodPost, "produce", url.Values{"name": {name}, "key": {key}, "value": {"x"}}, http.StatusBadRequest, refusal)
		}
		w.do("produce", url.Values{"name": {name}, "key": {"k"}, "value": {"x"}}, "1 message was written")
	}
	w.refused(http.MethodPost, "produce", url.Values{"name": {"jobs.fifo"}, "key": {"a b"}}, http.StatusBadRequest, "without spaces")
}

func TestRedrivenDeadLettersAreNotReported(t *testing.T) {
	w := start(t)
	w.queue("work.failed", "")
	work := w.queue("work", "work.failed")
	w.send(work, "a")
	w.send(work, "b")
	w.kill(work, 2)
	w.c.Sample()
	w.see("", "holds 2")
	w.see("queue?name=work", "2 dead letters since")
	w.work("redrive", url.Values{"name": {"work.failed"}, "to": {"work"}, "go": {"one"}})
	w.see("", "holds 1")
	w.see("queue?name=work", "1 dead letter since")
	w.work("discard", url.Values{"name": {"work.failed"}}, "1 message deleted")
	w.see("", "Everything is healthy")
	w.see("queues", "2 queues.")
	if strings.Contains(w.see("dead-letters"), "redriven to work") {
		t.Error("an older, finished job is still shown")
	}
}

func TestTakenNames(t *testing.T) {
	w := start(t)
	user := url.Values{"user": {"bob"}, "password": {"pw"}, "shown": {""}}
	policy := url.Values{
		"name":       {"p"},
		"kind":       {"policy"},
		"pattern":    {"x"},
		"apply-to":   {"queues"},
		"definition": {`{"max-length":7}`},
		"shown":      {""},
	}
	for path, form := range map[string]url.Values{"put-user": user, "put-policy": policy} {
		w.do(path, form)
		w.refused(http.MethodPost, path, form, http.StatusConflict, "exists already")
	}
	policy.Set("shown", "policy:p")
	w.do("put-policy", policy, "The policy p was set", "policy:p")
	w.do("new-topic", url.Values{"name": {"orders"}})
	w.refused(http.MethodPost, "new-queue", url.Values{"name": {"orders"}, "failed": {"yes"}},
		http.StatusConflict, "A topic is already called")
	w.see("queues", "No queues yet")
}

func TestTargetWithSpaces(t *testing.T) {
	w := start(t)
	w.queue(" sp ", "")
	work := w.queue("work", "")
	w.do("alter-queue", url.Values{"name": {"work"}, "setting": {"dead-letter-target"}, "value": {" sp "}})
	if got := work.OwnSettings().DeadLetterKey; got != " sp " {
		t.Errorf("the target is %q", got)
	}
}

func TestStreamNamesBothOfItsProtocols(t *testing.T) {
	w := start(t)
	w.do("new-queue", url.Values{"name": {"events"}, "type": {"stream"}})
	w.see("stream?name=events", "A Redis and AMQP stream")
}

// TestOnlyLivePagesRequestUpdates: the script requests no updates for a page marked data-still.
func TestOnlyLivePagesRequestUpdates(t *testing.T) {
	w := start(t)
	w.refused(http.MethodPost, "purge", url.Values{"name": {"none"}}, http.StatusNotFound, "data-still")
	if strings.Contains(w.see("queues"), "data-still") {
		t.Error("a live page is marked data-still")
	}
}

// TestCausesDifferByBrokerReason: the same error header does not join an overflow and a rejection.
func TestCausesDifferByBrokerReason(t *testing.T) {
	w := start(t)
	w.queue("work.failed", "")
	work := w.queue("work", "work.failed")
	w.do("alter-queue", url.Values{"name": {"work"}, "setting": {"max-length"}, "value": {"1"}})
	w.send(work, "a", "x-error", "same")
	w.send(work, "b", "x-error", "same")
	w.kill(work, 1)
	w.c.Sample()
	w.see("dead-letters", "work, rejected", "work, exceeded the max length")
}

func TestStreamsPageListsSortedSets(t *testing.T) {
	w := start(t)
	w.do("new-stream", url.Values{"name": {"jobs"}, "type": {"redis"}})
	add := []item.Operation{{Kind: item.Add, Members: []item.Member{{Name: "a"}, {Name: "b"}}}}
	for _, name := range []string{"<due>", "\u202eabc", "\xff\xfe", strings.Repeat("x", 4000)} {
		if _, err := broker.AwaitValue(func(done func([]item.Result, error)) {
			w.s.Broker().Items.RunOnSet(nil, item.Key{Table: items.RedisTable, Name: name}, nil, add, 0, done)
		}); err != nil {
			t.Fatal(err)
		}
	}
	w.see("streams", `>\u202eabc<`, `>\xff\xfe<`, "x…x")
	w.see("streams", ">jobs<", "&lt;due&gt;", `data-l="members">2<`, "0% of 64.0 MiB")
}
