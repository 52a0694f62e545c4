package command

import (
	"fmt"
	"io"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// writeAccount prints where an object's messages went, and if wide is set the latest removals. It prints nothing
// for nil, or before the first message.
func writeAccount(w io.Writer, a *apitypes.Account, wide bool) error {
	if a == nil || a.Received == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := NewTable(w, "RECEIVED", fmt.Sprint(a.Received))
	t.Row("held", a.Held)
	if a.Acknowledged > 0 {
		t.Row("acknowledged", a.Acknowledged)
	}
	for _, r := range a.Removed {
		t.Row(r.Label(), r.Messages)
	}
	if err := t.Flush(); err != nil || !wide || len(a.Recent) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = NewTable(w, "REMOVED AT", "FROM", "OFFSETS", "REASON", "TARGET")
	for i := range a.Recent {
		r := &a.Recent[i]
		t.Row(r.Until.Format(time.RFC3339), fmt.Sprintf("%s/%d", r.Topic, r.Partition),
			fmt.Sprintf("%d to %d", r.First, r.Last), r.Label(), r.Target)
	}
	return t.Flush()
}

// WithAccount returns a printer that follows a description with its account.
func WithAccount(write func(io.Writer, bool) error, a *apitypes.Account) func(io.Writer, bool) error {
	return func(w io.Writer, wide bool) error {
		if err := write(w, wide); err != nil {
			return err
		}
		return writeAccount(w, a, wide)
	}
}
