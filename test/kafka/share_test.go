package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestShareGroupByCommandLine looks after a share group as an operator would.
func TestShareGroupByCommandLine(t *testing.T) {
	s, ctx := harness.Start(t), within(t, 2*time.Minute)
	says := func(command, want string) {
		t.Helper()
		out, errs, _ := s.CLI("a\nb\nc\n", strings.Fields(command)...)
		if !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
			t.Fatalf("%s does not say %q:\n%s%s", command, want, out, errs)
		}
	}
	says("topic create jobs -p 1", "created")
	says("produce jobs", "")
	says("group alter workers -c share.auto.offset.reset=earliest", "")
	c := newClient(t, s, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
	work := func(verdicts ...kgo.AckStatus) (values string) {
		for len(values) < len(verdicts) && ctx.Err() == nil {
			for _, r := range c.PollFetches(ctx).Records() {
				r.Ack(verdicts[len(values)])
				values += string(r.Value)
			}
		}
		if err := c.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
		return values
	}
	work(kgo.AckReject, kgo.AckAccept, kgo.AckAccept)
	says("group list --format json", `"type": "share"`)
	says("group describe workers", "jobs 0 3 3 0")
	says("group redrive nobody", "no share group 'nobody'")
	says("group redrive workers", "gets 1 record again")
	says("group describe workers", "jobs 0 0 3 1")
	if got := work(kgo.AckAccept); got != "a" {
		t.Errorf("redriven: %q", got)
	}
	says("group seek workers --to start", "NON_EMPTY_GROUP")
	c.Close()
	says("group seek workers --shift -2", "jobs 0 3 1")
	says("group describe workers", "jobs 0 1 3 2")
	says("group delete workers --topic jobs", "deleted")
	says("group describe workers", "lag 0 offsets")
	says("group delete workers", "group workers deleted")
}
