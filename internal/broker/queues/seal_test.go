package queues

import (
	"errors"
	"testing"
)

func TestIfEmptyCountsTheMessagesThatWait(t *testing.T) {
	for stats, want := range map[QueueStats]error{
		{Ready: 1}:     ErrNotEmpty,
		{Scheduled: 1}: ErrNotEmpty,
		{Unacked: 1}:   nil, // as in RabbitMQ
	} {
		if err := (DeleteIf{Empty: true}).Check(stats); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", stats, err, want)
		}
	}
}
