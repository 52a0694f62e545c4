package console

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/record"
)

// history holds the data for the graphs: recent statistics of queues, topics and groups, and a
// list of events. It samples existing counters every tick, whether or not a page is open.
type history struct {
	node   ops.Node
	survey *browse.Survey
	count  int // number of ticks so far

	mu     sync.Mutex
	last   time.Time
	all    trace // written/s, handled/s, dead-lettered/min
	queues map[record.PartitionID]*queueTrack
	topics map[record.TopicID]*topicTrack
	groups map[ops.GroupID]*groupTrack
	events []event
	// The dead-letter queues, each with its source queues.
	dead map[record.PartitionID]*deadTarget
	// deaths holds the dead-letter statistics by source queue.
	deaths map[queueName]*deadLetterTrack
	alarm  string
}

// queueName names a queue in its vhost.
type queueName struct{ Vhost, Name string }

// event is an entry in the list of recent changes.
type event struct {
	At   time.Time
	Text string
	Bad  bool
	// vhost, group and queue determine which users may see the event.
	vhost string
	group ops.GroupID
	queue string
	// reason is set for a dead letter. history.changes appends it to Text.
	reason deadLetterReason
}

// The indexes of the series in a queue's trace.
const (
	queueIn = iota
	queueAcked
	queueAgain
	queueUnacked
	queueReady
	queueNumbers
)

// queueTrack is a queue's history.
type queueTrack struct {
	now   [queueNumbers]float32
	trace *trace // nil until the queue has any activity
	seen  int    // the tick of the latest sample
}

// topicTrack is a topic's history.
type topicTrack struct {
	end   int64 // the sum of the partitions' end offsets
	now   float32
	trace *trace
	seen  int
}

func newHistory(n ops.Node) *history {
	return &history{
		node: n, survey: browse.NewSurvey(n), queues: map[record.PartitionID]*queueTrack{}, topics: map[record.TopicID]*topicTrack{},
		dead: map[record.PartitionID]*deadTarget{}, deaths: map[queueName]*deadLetterTrack{},
	}
}

// look adds a sample of the queues to the history, and samples topics and groups.
func (h *history) look(sample *ops.Sample) {
	ctx, cancel := context.WithTimeout(context.Background(), actionTime)
	defer cancel()
	h.findTargets(ctx)
	h.followDeadLetters(sample.Silent)
	ends := h.survey.TopicEnds(ctx, sample.Silent)
	if h.count%groupTicks == 0 {
		h.sampleGroups(ctx, sample.Silent)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count++
	now := sample.At
	seconds := float32(now.Sub(h.last).Seconds())
	first := h.last.IsZero()
	h.last = now
	var written, handled float32
	for q, x := range sample.Queues {
		if t := h.sampleQueue(q.ID(), &x); t != nil {
			written, handled = written+t.now[queueIn], handled+t.now[queueAcked]
		}
	}
	for _, t := range ends {
		written += h.sampleTopic(t, seconds)
	}
	var died float32
	for _, d := range h.deaths {
		died += d.take(seconds)
	}
	for _, g := range h.groups {
		handled += g.handled
	}
	h.forget()
	if !first {
		h.all.add(written, handled, died)
	}
	h.noteAlarm()
}

// sampleQueue samples a queue. It returns nil if too many queues are tracked.
func (h *history) sampleQueue(id record.PartitionID, x *ops.QueueSample) *queueTrack {
	s := x.Stats
	t := h.queues[id]
	if t == nil {
		if len(h.queues) >= maxTraced {
			return nil
		}
		t = &queueTrack{}
		h.queues[id] = t
	}
	t.now = [queueNumbers]float32{
		queueIn: float32(x.Rates.Published), queueAcked: float32(x.Rates.Settled),
		queueAgain: float32(x.Rates.Redelivered), queueReady: float32(s.Ready), queueUnacked: float32(s.Unacked),
	}
	t.seen = h.count
	if t.trace == nil && t.now != [queueNumbers]float32{} {
		t.trace = &trace{}
	}
	if t.trace != nil {
		t.trace.add(t.now[:]...)
	}
	return t
}

// sampleTopic samples a topic and returns its write rate, in records/s.
func (h *history) sampleTopic(x browse.TopicEnd, seconds float32) float32 {
	t := h.topics[x.ID]
	if t == nil {
		if len(h.topics) >= maxTraced {
			return 0
		}
		t = &topicTrack{end: x.End}
		if h.count > 1 {
			t.end = 0 // the topic is new, so all its records count as just written
		}
		h.topics[x.ID] = t
	}
	t.now, t.end, t.seen = float32(max(x.End-t.end, 0))/seconds, x.End, h.count
	if t.trace == nil && t.now > 0 {
		t.trace = &trace{}
	}
	if t.trace != nil {
		t.trace.add(t.now)
	}
	return t.now
}

// forget drops the objects that the latest sample did not see.
func (h *history) forget() {
	for id, t := range h.queues {
		if t.seen != h.count {
			delete(h.queues, id)
		}
	}
	for id, t := range h.topics {
		if t.seen != h.count {
			delete(h.topics, id)
		}
	}
}

// forwardsForMemory is the value of history.alarm while other nodes store the messages of this node's clients.
const forwardsForMemory = "forwards"

// noteAlarm records an event when a resource alarm starts or ends.
func (h *history) noteAlarm() {
	health := ops.ResourcesOf(h.node)
	now := list(health.Low())
	if now == "" && health.ForwardsForMemory {
		now = forwardsForMemory
	}
	switch now {
	case h.alarm:
	case forwardsForMemory:
		h.noteLocked(event{Text: "Low on memory: messages are passed on to the other nodes", Bad: true})
	case "":
		if h.alarm == forwardsForMemory {
			h.alarm = "memory"
		}
		h.noteLocked(event{Text: "There is enough " + h.alarm + " again: messages are accepted"})
	default:
		h.noteLocked(event{Text: "Low on " + now + ": messages are refused", Bad: true})
	}
	h.alarm = now
}

func (h *history) noteLocked(e event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	if len(h.events) == maxEvents {
		h.events = h.events[:copy(h.events, h.events[1:])]
	}
	h.events = append(h.events, e)
}

func (e *event) visibleTo(q *request) bool {
	switch {
	case q.sees || e.vhost == "":
		return true
	case e.vhost != q.vhost:
		return false
	case e.group.Name != "":
		return q.mayUseGroup(e.group.Name, e.group.Stream) == nil
	}
	return q.mayLook(e.queue) == nil
}

// changes returns the recent events that the user may see, newest first.
func (h *history) changes(q *request, most int, about func(event) bool) (out []event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := len(h.events) - 1; i >= 0 && len(out) < most; i-- {
		if e := h.events[i]; e.visibleTo(q) && (about == nil || about(e)) {
			if e.queue != "" {
				e.Text += ": " + e.reason.textFor(q)
			}
			out = append(out, e)
		}
	}
	return out
}

// queueRates returns a queue's published and acknowledged messages per second.
func (h *history) queueRates(id record.PartitionID) (in, out float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.queues[id]; t != nil {
		return float64(t.now[queueIn]), float64(t.now[queueAcked])
	}
	return 0, 0
}

// draw calls fn under the lock with a queue's trace, which may be nil.
func (h *history) draw(id record.PartitionID, fn func(*trace)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.queues[id]; t != nil {
		fn(t.trace)
		return
	}
	fn(nil)
}

// drawTopic is like draw, for a topic.
func (h *history) drawTopic(id record.TopicID, fn func(now float32, t *trace)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.topics[id]; t != nil {
		fn(t.now, t.trace)
		return
	}
	fn(0, nil)
}

// spark formats series i for a sparkline.
func (t *trace) spark(i int) string {
	if t == nil || len(t.points) < 2 {
		return ""
	}
	var out strings.Builder
	for n, v := range t.values(i) {
		if n > 0 {
			out.WriteByte(',')
		}
		fmt.Fprintf(&out, "%.4g", v)
	}
	return out.String()
}
