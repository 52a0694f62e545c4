package hostile

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestLargestMessages publishes and consumes messages of the default maximum size at once, and
// then reads one over HTTP. The server has the settings of a 512 MB container, and is monitored.
func TestLargestMessages(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "460MiB")
	t.Setenv("GOGC", "")
	s := harness.Start(t, "--memory-refuse-above", "307MiB", "--memory-cache", "64MiB")
	defer scrape(t, s)()
	const publishers, each = 2, 3
	body := make([]byte, 128<<20)
	body[0] = 0xff // JSON needs base64 for it
	publish := func(ch *amqp.Channel, queue string) {
		sent, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: body})
		if err != nil || !sent.Wait() {
			t.Errorf("a message was not confirmed: %v", err)
		}
	}
	checkPeak := func(step string) {
		peak := peakMemory(t, s)
		t.Logf("%s: %d MiB at the peak", step, peak>>20)
		if peak > containerBytes {
			t.Error("the server exceeded its memory limit")
		}
	}
	deliveries, err := confirmedChannel(t, s, "consumed").Consume("consumed", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	var closed [publishers]chan *amqp.Error
	for i := range publishers {
		ch := confirmedChannel(t, s, "consumed")
		closed[i] = ch.NotifyClose(make(chan *amqp.Error, 1))
		running.Go(func() {
			for range each {
				publish(ch, "consumed")
			}
		})
	}
	for range publishers * each {
		select {
		case d := <-deliveries:
			if len(d.Body) != len(body) || d.Ack(false) != nil {
				t.Errorf("received %d bytes", len(d.Body))
			}
		case err := <-closed[0]:
			t.Fatalf("the first publisher was disconnected: %v", err)
		case err := <-closed[1]:
			t.Fatalf("the second publisher was disconnected: %v", err)
		}
	}
	running.Wait()
	checkPeak("AMQP")

	publish(confirmedChannel(t, s, "kept"), "kept")
	for _, x := range [][2]string{{"/v1/queues/kept/peek", ""}, {"/api/queues/%2F/kept/get", `{"count":1}`}} {
		if n := answerSize(t, s.HTTP()+x[0], x[1]); n < int64(len(body))*4/3 {
			t.Errorf("%s returned %d bytes", x[0], n)
		}
		checkPeak(x[0])
	}
}

// scrape keeps asking for the age of each queue's oldest message, as health does now and then.
func scrape(t *testing.T, s *harness.Server) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.HTTP()+"/metrics/per-object", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			if answer, err := http.DefaultClient.Do(r); err == nil {
				_, _ = io.Copy(io.Discard, answer.Body)
				_ = answer.Body.Close()
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

// confirmedChannel opens a connection in confirm mode, and declares a queue.
func confirmedChannel(t *testing.T, s *harness.Server, queue string) *amqp.Channel {
	t.Helper()
	// While a publish waits for the server's memory, this client ignores the heartbeats that it receives,
	// and by default it gives up after 15 s.
	c, err := amqp.DialConfig("amqp://"+s.Address("amqp"), amqp.Config{Heartbeat: time.Minute, Locale: "en_US"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err == nil {
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// answerSize sends a POST and returns the size of the response's body.
func answerSize(t *testing.T, url, body string) int64 {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	n, err := io.Copy(io.Discard, answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
