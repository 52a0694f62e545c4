package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// operationView is an operation as a page shows it.
type operationView struct {
	ID, Text        string
	Done, Total     int64
	Running, Paused bool
	Bad             bool
}

// operationViews returns the running operations of the request's vhost, the recent operations that had failures, and
// the newest operation. It also names the nodes that have not answered.
func (q *request) operationViews() (all []operationView, _ rpc.Missing) {
	operations, missing := q.ops.Operations(q.Context())
	for i := range operations {
		if v := newOperationView(&operations[i]); v.Running || v.Bad || i == 0 {
			all = append(all, v)
		}
	}
	return all, missing
}

func newOperationView(op *apitypes.Operation) operationView {
	v := operationView{
		ID:     op.ID,
		Done:   op.Done,
		Total:  op.Total,
		Paused: op.State == apitypes.OperationPaused,
		Bad:    op.Again > 0 || op.Error != "",
	}
	v.Running = v.Paused || op.State == apitypes.OperationRunning
	did := "deleted from " + op.Queue
	if op.To != "" {
		did = "redriven to " + op.To
	}
	v.Text = fmt.Sprintf("%s of %s %s.", count(op.Done), count(op.Total, "message"), did)
	if op.State == apitypes.OperationDone {
		v.Text = fmt.Sprintf("%s %s.", count(op.Done, "message"), did)
	}
	if op.Skipped > 0 {
		v.Text += fmt.Sprintf(" %s skipped: in flight to a consumer.", count(op.Skipped))
	}
	switch {
	case op.To == "":
	case op.Again == 0:
		v.Text += " None were dead-lettered again."
	default:
		v.Text += fmt.Sprintf(" %s dead-lettered again.", count(op.Again))
	}
	switch {
	case op.State == apitypes.OperationFailed:
		v.Text += " Stopped by an error: " + op.Error + "."
	case op.State == apitypes.OperationAborted:
		v.Text += " The remaining messages were not redriven."
	case op.State == apitypes.OperationStopped:
		v.Text += " Stopped by a user."
	case v.Running && op.Rate > 0:
		v.Text += fmt.Sprintf(" %s left.", span(time.Duration(op.Total-op.Done)*time.Second/time.Duration(op.Rate)))
	}
	return v
}

// selection parses the form's selection of messages.
func (q *request) selection() (*ops.OperationSpec, error) {
	from, err := q.logs().OpenQueue(access.Consume, q.FormValue("name"))
	if err != nil {
		return nil, err
	}
	spec := new(ops.OperationSpec)
	if text := q.FormValue("offsets"); text != "" {
		for field := range strings.SplitSeq(text, ",") {
			o, err := strconv.ParseInt(field, 10, 64)
			if err != nil {
				return nil, wrong("%q is not an offset", field)
			}
			spec.Offsets = append(spec.Offsets, record.Offset(o))
		}
		return spec, nil
	}
	cause, find := q.FormValue("cause"), strings.TrimSpace(q.FormValue("find"))
	if cause == "" && find == "" {
		return spec, nil
	}
	match, err := newDecoder(q.logs(), from).parseFilter(find)
	if err != nil {
		return nil, wrong("%w", err)
	}
	spec.Match = func(rec *record.Record, appended int64) bool {
		return (cause == "" || newDeadLetter(from, rec, appended, false).Cause == cause) && match(rec)
	}
	spec.Total, err = q.number("total", 0, 0, 1<<40)
	return spec, err
}

func redrive(q *request) (*view, error) {
	spec, err := q.selection()
	if err != nil {
		return nil, err
	}
	spec.To = q.queueField("to")
	if spec.To == "" {
		return nil, wrong("a redrive needs a destination")
	}
	if text := q.FormValue("changes"); text != "" {
		if err := json.Unmarshal([]byte(text), &spec.Edits); err != nil {
			return nil, wrong("invalid changes: %w", err)
		}
	}
	var errRate, errStop error
	spec.Rate, errRate = q.number("rate", 0, 0, math.MaxInt64)
	spec.StopAfter, errStop = q.number("stop", 0, 0, math.MaxInt64)
	if err := cmp.Or(errRate, errStop); err != nil {
		return nil, err
	}
	if q.FormValue("edited") != "" && len(spec.Offsets) == 1 {
		spec.Value = []byte(strings.ReplaceAll(q.FormValue("value"), "\r\n", "\n"))
	}
	if q.FormValue("go") == "one" {
		spec.Max, spec.Total = 1, 1
	}
	return q.startOperation(spec)
}

func discard(q *request) (*view, error) {
	spec, err := q.selection()
	if err != nil {
		return nil, err
	}
	return q.startOperation(spec)
}

// startOperation starts an operation, waits briefly so that a short operation finishes, and redirects to the page
// that shows operations.
func (q *request) startOperation(spec *ops.OperationSpec) (*view, error) {
	operation, err := q.ops.StartOperation(q.Context(), q.FormValue("name"), spec)
	if err != nil {
		return nil, err
	}
	select {
	case <-operation.Ended():
	case <-time.After(300 * time.Millisecond):
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause"), "find", q.FormValue("find")))
	return nil, nil
}

// mayWrite returns nil if the user may publish to a queue or topic.
func (q *request) mayWrite(name string) error { return q.may(writeQueue.action, writeQueue.on, name) }

// steer pauses, resumes or stops an operation.
func steer(q *request) (*view, error) {
	state, ok := map[string]string{
		"pause":  apitypes.OperationPaused,
		"resume": apitypes.OperationRunning,
		"end":    apitypes.OperationStopped,
	}[q.FormValue("do")]
	if !ok {
		return nil, wrong("an operation can be paused, resumed or stopped")
	}
	// If the operation has just ended, the next page says so.
	if err := q.ops.SetOperationState(q.Context(), q.FormValue("job"), state); err != nil && ops.KindOf(err) != ops.Conflict {
		return nil, err
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause")))
	return nil, nil
}
