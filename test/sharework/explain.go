package sharework

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// clientLog keeps the end of a client's log. A stuck client repeats its messages, so only the
// last few of each kind are kept.
type clientLog struct {
	mu     sync.Mutex
	byText map[string][]logLine
}

type logLine struct {
	at      time.Time
	keyvals []any
}

// Level implements kgo.Logger.
func (*clientLog) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log implements kgo.Logger.
func (c *clientLog) Log(_ kgo.LogLevel, text string, keyvals ...any) {
	const kept = 3
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byText == nil {
		c.byText = map[string][]logLine{}
	}
	lines := append(c.byText[text], logLine{time.Now(), keyvals})
	c.byText[text] = lines[max(len(lines)-kept, 0):]
}

func (c *clientLog) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	for text, lines := range c.byText {
		for _, l := range lines {
			all = append(all, fmt.Sprintf("%s %s %v\n", l.at.Format("15:04:05.000000"), text, l.keyvals))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

// explain returns diagnostics that distinguish a stuck client from a stuck server: each node's
// view of the leaders and the group, the clients' logs, and a goroutine dump.
func (l *Load) explain() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d deliveries, %d verdicts confirmed\n", l.deliveries.Load(), l.finals.Load())
	for i := range l.logs {
		fmt.Fprintf(&b, "--- client %d (0 is the producer)\n%s", i, &l.logs[i])
	}
	_ = pprof.Lookup("goroutine").WriteTo(&b, 1) // a Builder does not fail
	c := l.client()
	defer c.Close()
	ask := func(who string, to kmsg.Requestor, req kmsg.Request) {
		ctx, cancel := context.WithTimeout(l.t.Context(), 10*time.Second)
		defer cancel()
		answer, err := to.Request(ctx, req)
		text, _ := json.Marshal(answer)
		fmt.Fprintf(&b, "--- %s of %s: %s, %v\n", kmsg.NameForKey(req.Key()), who, text, err)
	}
	for i, seed := range c.SeedBrokers() {
		ask(l.seeds[i], seed, kmsg.NewPtrMetadataRequest())
	}
	ask(group, c, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}})
	ask(group, c, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}})
	return b.String()
}
