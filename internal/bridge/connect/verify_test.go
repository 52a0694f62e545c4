package connect_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// inTask calls use in the recorder's task, after its next Poll.
func (c *cluster) inTask(use func(plugin.SinkTask)) {
	done := make(chan struct{})
	c.recorder.mu.Lock()
	c.recorder.inspect = func(task plugin.SinkTask, _ []plugin.SinkRecord) {
		use(task)
		c.recorder.inspect = nil
		close(done)
	}
	c.recorder.mu.Unlock()
	<-done
}

func TestVerify(t *testing.T) {
	c := start(t)
	var log []plugin.Fingerprint
	c.recorder.inspect = func(_ plugin.SinkTask, records []plugin.SinkRecord) {
		for i := range records {
			log = append(log, records[i].Fingerprint())
		}
	}
	c.await(c.put("Source", "count=100 topic.creation.default.partitions=1"), `"records":100`, `"lag":0`)
	x := c.put("Recorder", "topics=rows")
	c.await(x, `"records":100`)
	_, err := broker.AwaitValue(func(done func(record.Offset, error)) {
		c.broker.Metadata.TopicOf("", "rows").Partitions[0].DeleteRecords(shard.NoClient, 10, done)
	})
	c.must(err)
	// lost returns the position after a record of another history, which was written just before the given one.
	lost := func(offset int64, before int) plugin.Position {
		return plugin.Position{Offset: offset + 1, Last: plugin.Fingerprint{Offset: offset, ID: log[before].ID, Hash: 1}}
	}
	c.inTask(func(task plugin.SinkTask) {
		for name, test := range map[string]struct {
			stored plugin.Position
			want   string
		}{
			"the same history":                 {plugin.Position{Offset: 50, Last: log[49]}, "50 after 49"},
			"the end":                          {plugin.Position{Offset: 100, Last: log[99]}, "100 after 99"},
			"a removed record":                 {plugin.Position{Offset: 10, Last: log[9]}, "10 after 9"},
			"records that another replica had": {plugin.Position{Offset: 50, Last: log[40]}, "41 after 40"},
			"lost markers":                     {plugin.Position{Offset: 102, Last: log[99]}, "100 after 99"},
			"no fingerprint":                   {plugin.Position{Offset: 50}, "50 after 49"},
			"a log that has outgrown it":       {lost(70, 33), "rollback to 33"},
			"a shorter log":                    {lost(120, 33), "rollback to 33"},
			"the same id with another value":   {lost(70, 70), "rollback to 70"},
			"no shared record":                 {lost(70, 5), "rollback to 10"},
		} {
			at, err := task.Verify(t.Context(), 0, plugin.ParsePosition(test.stored.Offset, test.stored.Evidence()))
			got := fmt.Sprint(at.Offset, " after ", at.Last.Offset)
			if rollback, is := errors.AsType[*plugin.RollbackError](err); is {
				got, err = fmt.Sprint("rollback to ", rollback.Resume.Offset), nil
			}
			if err != nil || got != test.want {
				t.Errorf("%s: got %s, %v; want %s", name, got, err, test.want)
			}
		}
		if _, err := task.Verify(t.Context(), 0, plugin.Position{Offset: 101}); err == nil {
			t.Error("an offset beyond the end is accepted")
		}
		if last := task.LastRead(0); last != log[99] {
			t.Errorf("the last record is %v", last)
		}
	})
	c.put("Source", "count=101")
	c.await(x, `"records":101`, `"lost":0`, `"healthy":true`)
}

func TestLastReadIncludesDroppedRecords(t *testing.T) {
	c := start(t)
	c.await(c.put("Source", "count=5 topic.creation.default.partitions=1"), `"records":5`, `"lag":0`)
	c.await(c.put("Recorder", "topics=rows transforms=drop transforms.drop.type=Filter"), `"healthy":true`, `"lag":0`, `"records":0`)
	c.inTask(func(task plugin.SinkTask) {
		if last := task.LastRead(0); last.Offset != 4 {
			t.Errorf("the last record is %v", last)
		}
	})
}

// A password makes the source fail temporarily, as an outside system that is down does.
func TestRollbackIsAcceptedOnce(t *testing.T) {
	c, ctx := start(t), t.Context()
	c.await(c.put("Source", "count=1"), `"records":1`)
	x := c.put("Source", "count=1 password=down")
	accepts := func(want bool) {
		t.Helper()
		c.await(x, fmt.Sprintf(`"text":"accepts: %t"`, want))
	}
	accepts(false)
	c.must(c.AcceptRollback(ctx, x))
	accepts(true)
	c.must(c.SetState(ctx, x, rest.Paused)) // as a restore does
	c.must(c.SetState(ctx, x, rest.Running))
	accepts(false)
	c.put("Source", "count=1")
	c.must(c.AcceptRollback(ctx, x))
	c.await(x, `"healthy":true`, "accepts: true, then false")
}
