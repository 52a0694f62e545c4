package failover

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// flow records the messages from one producer to one consumer. A message's body is its number.
type flow struct {
	mu       sync.Mutex
	messages []message
}

// message holds the first time of each step, or the zero time while the step is outstanding.
type message struct{ sent, acknowledged, received time.Time }

// wait is the longest time for which a client has waited.
type wait struct {
	Time time.Duration
	// Unfinished is set if the client was still waiting when the measurement ended.
	Unfinished bool
}

func (w wait) String() string {
	text := strconv.FormatFloat(w.Time.Seconds(), 'f', 1, 64)
	if w.Unfinished {
		return ">" + text
	}
	return text
}

func longer(a, b wait) wait {
	if b.Time > a.Time {
		return b
	}
	return a
}

// add records a new message, and returns its body.
func (f *flow) add() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.messages = append(f.messages, message{sent: time.Now()})
	return strconv.Itoa(len(f.messages) - 1)
}

func (f *flow) acknowledge(body string) {
	f.stamp(body, func(m *message) *time.Time { return &m.acknowledged })
}

func (f *flow) receive(body string) {
	f.stamp(body, func(m *message) *time.Time { return &m.received })
}

// stamp records the first time of a step. It ignores a body that was never sent: the message that the
// body should have been then counts as lost.
func (f *flow) stamp(body string, step func(*message) *time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	number, err := strconv.Atoi(strings.TrimSpace(body))
	if err != nil || number < 0 || number >= len(f.messages) {
		return
	}
	if at := step(&f.messages[number]); at.IsZero() {
		*at = time.Now()
	}
}

// servedAfter reports whether a message sent after the given time has been acknowledged and received, and all before it.
func (f *flow) servedAfter(mark time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.messages {
		if m.acknowledged.IsZero() || m.received.IsZero() {
			return false
		}
		if m.sent.After(mark) {
			return true
		}
	}
	return false
}

// waits returns the longest waits between two times.
func (f *flow) waits(began, now time.Time) (producer, consumer wait) {
	between := func(from, to time.Time) wait {
		if from.Before(began) {
			from = began
		}
		if to.IsZero() {
			return wait{now.Sub(from), true}
		}
		return wait{to.Sub(from), false}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.messages {
		producer = longer(producer, between(m.sent, m.acknowledged))
		if !m.acknowledged.IsZero() {
			consumer = longer(consumer, between(m.acknowledged, m.received))
		}
	}
	// A producer whose connection has ended between two messages is waiting too, for a new one.
	for i, m := range f.messages {
		var next time.Time
		if i+1 < len(f.messages) {
			next = f.messages[i+1].acknowledged
		}
		if !m.acknowledged.IsZero() {
			producer = longer(producer, between(m.acknowledged.Add(sendInterval), next))
		}
	}
	return producer, consumer
}

// missing returns the numbers of the messages that were acknowledged and have not been received, and how many were acknowledged.
func (f *flow) missing() (numbers []int, acknowledged int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number, m := range f.messages {
		if m.acknowledged.IsZero() {
			continue
		}
		acknowledged++
		if m.received.IsZero() {
			numbers = append(numbers, number)
		}
	}
	return numbers, acknowledged
}

func TestWaitsAndLossesOfAFlow(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	f := flow{messages: []message{
		{at(1), at(50), at(99)}, // before the fault
		{at(99), at(104), at(103)},
		{at(105), at(106), at(108)},
		{sent: at(109), acknowledged: at(110)},
		{at(111), at(112), at(112)},
		{at(115), at(117), at(117)}, // after a reconnection
		{sent: at(119)},
	}}
	producer, consumer := f.waits(at(100), at(120))
	if producer.String() != "4.5" || consumer.String() != ">10.0" {
		t.Errorf("the producer has waited %s s and the consumer %s s", producer, consumer)
	}
	if !f.servedAfter(at(104)) || f.servedAfter(at(110)) {
		t.Error("the flow is served up to its first missing message, and no further")
	}
	if numbers, acknowledged := f.missing(); len(numbers) != 1 || numbers[0] != 3 || acknowledged != 6 {
		t.Errorf("%v of %d messages are missing", numbers, acknowledged)
	}
}
