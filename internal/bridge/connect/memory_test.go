package connect

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// With the jobs.memory of a container of 512 MB, the tasks of a Parquet sink encode one file at a time.
func TestEncodersTakeTurns(t *testing.T) {
	const bytes = 25 << 20
	b := budget.New(38<<20, slog.New(slog.DiscardHandler))
	service := &Service{encoders: newEncoders(b)}
	var tasks [16]*sinkRun
	for i := range tasks {
		tasks[i] = &sinkRun{run: &run{task: &task{service: service, spec: &spec{Sink: true}}}}
		tasks[i].task.memory.open(b, "archive")
		t.Cleanup(tasks[i].task.memory.close)
	}
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	errDisk := errors.New("the disk is full")
	for i, s := range tasks {
		err := s.Encode(t.Context(), bytes, func() error {
			if err := tasks[(i+1)%len(tasks)].Encode(impatient, bytes, func() error { return nil }); err == nil {
				t.Error("two tasks encode at once")
			}
			if held := s.task.Memory(false); held.Reserved != bytes {
				t.Errorf("the task holds %+v", held)
			}
			return errDisk
		})
		if _, answers := b.Usage(); !errors.Is(err, errDisk) || answers.Reserved != 0 {
			t.Fatalf("%d bytes stay reserved after %v", answers.Reserved, err)
		}
	}
}
