package main

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/test/kubernetes/report"
)

const (
	sendEvery = 100 * time.Millisecond
	// reportTime is how long a report waits for the flow to work.
	reportTime = 45 * time.Second
	// name is that of the topic, the queue and the stream, followed by their protocol.
	name = "numbers-"
)

// protocol is a client library. Calls that fail are repeated.
type protocol interface {
	// send returns nil once the message is acknowledged.
	send(ctx context.Context, body string) error
	// receive passes on the messages that arrive, and returns whenever it likes.
	receive(ctx context.Context, received func(body string)) error
}

// replayer is a protocol whose messages stay after they have been received.
type replayer interface {
	// replay reads from the beginning, until wanted returns false.
	replay(ctx context.Context, wanted func(body string) bool) error
}

// flow sends the numbers from 0 on, each after the acknowledgement of the one before.
type flow struct {
	client protocol

	mu           sync.Mutex
	acknowledged int
	// underWay holds the time of the first attempt for each message that has not been received.
	underWay map[string]time.Time
	longest  time.Duration
}

func startFlow(ctx context.Context, client protocol) *flow {
	f := &flow{client: client, underWay: map[string]time.Time{}}
	go f.produce(ctx)
	go func() {
		for {
			repeat(func() error { return client.receive(ctx, f.received) })
		}
	}()
	return f
}

func repeat(call func() error) {
	for err := call(); err != nil; err = call() {
		slog.Warn("a call has failed", "error", err)
		time.Sleep(sendEvery)
	}
}

func (f *flow) produce(ctx context.Context) {
	for number := 0; ; number++ {
		body, began := strconv.Itoa(number), time.Now()
		f.mu.Lock()
		f.underWay[body] = began
		f.mu.Unlock()
		repeat(func() error { return f.client.send(ctx, body) })
		f.mu.Lock()
		f.acknowledged = number + 1
		f.noteWait("acknowledgement", began)
		f.mu.Unlock()
		time.Sleep(sendEvery)
	}
}

func (f *flow) received(body string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if began, first := f.underWay[body]; first {
		f.noteWait("arrival", began)
		delete(f.underWay, body)
	}
}

// noteWait logs a new longest wait, so that it can be compared with the pods' logs. The caller holds f.mu.
func (f *flow) noteWait(what string, began time.Time) {
	if wait := time.Since(began); wait > f.longest {
		f.longest = wait
		if wait > time.Second {
			slog.Info("a long wait has ended", "for", what, "client", fmt.Sprintf("%T", f.client), "seconds", wait.Seconds())
		}
	}
}

// progress returns the number of acknowledged messages, and those below a number that have not been received.
func (f *flow) progress(below int) (acknowledged int, missing []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for body := range f.underWay {
		if number, _ := strconv.Atoi(body); number < below {
			missing = append(missing, number)
		}
	}
	return f.acknowledged, missing
}

// report waits until a new message has been received, and all before it.
func (f *flow) report(ctx context.Context) (r report.Flow) {
	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	before, _ := f.progress(0)
	r.Acknowledged = before + 2 // one message may have been under way
	for {
		acknowledged, missing := f.progress(r.Acknowledged)
		if acknowledged >= r.Acknowledged && len(missing) == 0 {
			r.Problem = f.checkStored(ctx, r.Acknowledged)
			break
		}
		if ctx.Err() != nil {
			r.Problem = fmt.Sprintf("%d of %d messages are acknowledged, and %v have not arrived", acknowledged, r.Acknowledged, missing)
			break
		}
		time.Sleep(sendEvery)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r.LongestWait, f.longest = f.longest, 0
	return r
}

// checkStored reads the first messages again, and returns what is wrong with them.
func (f *flow) checkStored(ctx context.Context, count int) string {
	stored, ok := f.client.(replayer)
	if !ok {
		return ""
	}
	missing := map[string]bool{}
	for number := range count {
		missing[strconv.Itoa(number)] = true
	}
	err := stored.replay(ctx, func(body string) bool {
		delete(missing, body)
		return len(missing) > 0
	})
	if len(missing) > 0 {
		return fmt.Sprintf("%d acknowledged messages cannot be read again: %v", len(missing), err)
	}
	return ""
}
