package amqp

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestBlockedWhileTheDiskIsFull: publishers are notified and blocked, and consumers are
// unaffected. Freeing space unblocks the publishers, and nothing is lost.
func TestBlockedWhileTheDiskIsFull(t *testing.T) {
	dir := harness.SmallDisk(t, "500m")
	s := harness.StartIn(t, dir, "--disk-warn-free", "80MiB", "--disk-refuse-free", "64MiB")
	publisher, other := dial(t, s), dial(t, s)
	t.Cleanup(s.Kill) // runs first: closing a blocked connection would block too
	news := publisher.NotifyBlocked(make(chan amqp.Blocking, 2))
	ch := channel(t, publisher)
	declare(t, ch, "q", nil)
	publish(t, ch, "q", "one", "two")

	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 230<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// The server notices the full disk when the WAL needs another file. Until then publishes
	// are confirmed.
	more := make([]byte, 100_000)
	var waiting *amqp.DeferredConfirmation
	for n := 2; waiting == nil; n++ {
		c, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: more})
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-c.Done():
			if n%100 == 0 && ctx.Err() != nil {
				t.Fatal("the disk is full and nobody notices")
			}
		case b := <-news:
			waiting = c
			if !b.Active || b.Reason != "low on disk" {
				t.Fatalf("told %+v", b)
			}
		}
	}
	ds := consume(t, channel(t, other), "q", 10)
	for range 2 {
		if err := next(t, ds).Ack(false); err != nil {
			t.Fatal(err)
		}
	}
	if waiting.Acked() {
		t.Error("a publish is confirmed while its connection is blocked")
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	select {
	case b := <-news:
		if b.Active {
			t.Errorf("told %+v", b)
		}
	case <-ctx.Done():
		t.Fatal("the client is not told that there is room")
	}
	if ok, err := waiting.WaitContext(ctx); !ok || err != nil {
		t.Errorf("the publish that waited: confirmed %v, %v", ok, err)
	}
	publish(t, ch, "q", "last")
}

// TestBlockedWhileMemoryIsLow: publishers are notified and blocked while memory use is above
// the limit, which the test changes while the server runs.
func TestBlockedWhileMemoryIsLow(t *testing.T) {
	s := harness.StartIn(t, t.TempDir()) // not a gateway, which forwards writes while it is low on memory
	limitTo := func(amount string) {
		t.Helper()
		if _, errs, code := s.CLI("", "config", "set", "memory.refuse-above", amount); code != 0 {
			t.Fatalf("exit code %d: %s", code, errs)
		}
	}
	publisher, other := dial(t, s), dial(t, s)
	t.Cleanup(s.Kill) // runs first: closing a blocked connection would block too
	news := publisher.NotifyBlocked(make(chan amqp.Blocking, 2))
	ch := channel(t, publisher)
	declare(t, ch, "q", nil)
	publish(t, ch, "q", "one")

	limitTo("1MiB")
	waiting, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte("two")})
	if err != nil {
		t.Fatal(err)
	}
	if b := <-news; !b.Active || b.Reason != "low on memory" {
		t.Fatalf("told %+v", b)
	}
	ds := consume(t, channel(t, other), "q", 10)
	if err := next(t, ds).Ack(false); err != nil {
		t.Fatal(err)
	}
	if waiting.Acked() {
		t.Error("a publish is confirmed while its connection is blocked")
	}
	limitTo("60%")
	if b := <-news; b.Active {
		t.Errorf("told %+v", b)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if ok, err := waiting.WaitContext(ctx); !ok || err != nil {
		t.Errorf("the publish that waited: confirmed %v, %v", ok, err)
	}
	if d := next(t, ds); string(d.Body) != "two" {
		t.Errorf("got %q", d.Body)
	}

	limitTo("1MiB")
	if err := ch.Publish("", "nowhere", false, false, amqp.Publishing{}); err != nil {
		t.Fatal(err)
	}
	if b := <-news; !b.Active {
		t.Errorf("after a message that goes nowhere: told %+v", b)
	}
	limitTo("60%")
	<-news
}
