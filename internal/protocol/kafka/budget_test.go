package kafka

import (
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestFetchesWithinAFullBudget(t *testing.T) {
	b := budget.New(8<<20, slog.New(slog.DiscardHandler))
	r := newRig(t, func(s *Server) { s.opts.Budget = b })
	r.topic("t", 1)
	r.write("t", "small")
	r.produce(9, "t", [16]byte{}, batchOf(t, record.Template(record.None), now(), strings.Repeat("x", 500_000)))
	others := b.Open("others", nil, nil)
	taken := others.Answers.NewReservation()
	taken.Resize(8 << 20)
	if got := values(t, r.fetch(fetchRequest(11, "t", [16]byte{}, 0)).RecordBatches); len(got) != 1 {
		t.Fatalf("%d records came, want the small one", len(got))
	}
	go func() {
		defer others.Close()
		for _, answers := b.Usage(); answers.Waiting == 0 && t.Context().Err() == nil; _, answers = b.Usage() {
			runtime.Gosched()
		}
	}()
	if got := values(t, r.fetch(fetchRequest(11, "t", [16]byte{}, 1)).RecordBatches); len(got) != 1 || !others.Answers.Closed() {
		t.Fatalf("%d records came, want the large one once there is memory", len(got))
	}
	r.ask(kmsg.NewPtrApiVersionsRequest()) // after two more responses, the fetch's memory has been freed
	r.ask(kmsg.NewPtrApiVersionsRequest())
	if requests, answers := b.Usage(); requests.Reserved != 0 || answers.Reserved != 0 {
		t.Errorf("still reserved: %+v, %+v", requests, answers)
	}
}

func TestAShareFetchWaitsForTheMemoryOfItsFirstBatch(t *testing.T) {
	b := budget.New(8<<20, slog.New(slog.DiscardHandler))
	r := &shareRig{rig: newRig(t, func(s *Server) { s.opts.Budget = b })}
	r.id = r.topic("t", 1)
	r.configure("share.auto.offset.reset=earliest")
	large := strings.Repeat("x", 500_000)
	r.batches("a")
	r.produce(9, "t", r.id, batchOf(t, record.Template(record.None), now(), large))
	member, others := r.join("m"), b.Open("others", nil, nil)
	taken := others.Answers.NewReservation()
	taken.Resize(8 << 20)
	if got := member.take(10); got != "a1" {
		t.Fatalf("%d bytes came, want the small record", len(got))
	}
	go func() {
		defer others.Close()
		for _, answers := b.Usage(); answers.Waiting == 0 && t.Context().Err() == nil; _, answers = b.Usage() {
			runtime.Gosched()
		}
	}()
	if got := member.patiently().take(10); len(got) < len(large) || !others.Answers.Closed() {
		t.Fatalf("%d bytes came, want the large record once there is memory", len(got))
	}
}
