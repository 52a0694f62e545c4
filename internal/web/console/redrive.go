package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// jobView is a job as a page shows it.
type jobView struct {
	ID, Text        string
	Done, Total     int64
	Running, Paused bool
	Bad             bool
}

// jobViews returns the running jobs of the request's vhost, the recent jobs that had failures, and
// the newest job.
func (q *request) jobViews() (all []jobView) {
	jobs := q.ops.Jobs(q.Context())
	for i := range jobs {
		if v := newJobView(&jobs[i]); v.Running || v.Bad || i == 0 {
			all = append(all, v)
		}
	}
	return all
}

func newJobView(j *apitypes.Job) jobView {
	v := jobView{ID: j.ID, Done: j.Done, Total: j.Total, Paused: j.State == apitypes.JobPaused, Bad: j.Again > 0 || j.Error != ""}
	v.Running = v.Paused || j.State == apitypes.JobRunning
	did := "deleted from " + j.Queue
	if j.To != "" {
		did = "redriven to " + j.To
	}
	v.Text = fmt.Sprintf("%s of %s %s.", count(j.Done), count(j.Total, "message"), did)
	if j.State == apitypes.JobDone {
		v.Text = fmt.Sprintf("%s %s.", count(j.Done, "message"), did)
	}
	switch {
	case j.To == "":
	case j.Again == 0:
		v.Text += " None were dead-lettered again."
	default:
		v.Text += fmt.Sprintf(" %s dead-lettered again.", count(j.Again))
	}
	switch {
	case j.State == apitypes.JobFailed:
		v.Text += " Stopped by an error: " + j.Error + "."
	case j.State == apitypes.JobAborted:
		v.Text += " The remaining messages were not redriven."
	case j.State == apitypes.JobStopped:
		v.Text += " Stopped by a user."
	case v.Running && j.Rate > 0:
		v.Text += fmt.Sprintf(" %s left.", span(time.Duration(j.Total-j.Done)*time.Second/time.Duration(j.Rate)))
	}
	return v
}

// selection parses the form's selection of messages.
func (q *request) selection() (*ops.JobSpec, error) {
	from := q.b.Queue(q.vhost, q.FormValue("name"))
	if from == nil {
		return nil, missing("queue", q.FormValue("name"))
	}
	spec := new(ops.JobSpec)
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
	match, err := q.c.decoder(from).parseFilter(find)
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
	if spec.To = q.queueField("to"); spec.To == "" {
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
	return q.startJob(spec)
}

func discard(q *request) (*view, error) {
	spec, err := q.selection()
	if err != nil {
		return nil, err
	}
	return q.startJob(spec)
}

// startJob starts a job, waits briefly so that a short job finishes, and redirects to the page
// that shows jobs.
func (q *request) startJob(spec *ops.JobSpec) (*view, error) {
	job, err := q.ops.StartJob(q.Context(), q.FormValue("name"), spec)
	if err != nil {
		return nil, err
	}
	select {
	case <-job.Ended():
	case <-time.After(300 * time.Millisecond):
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause"), "find", q.FormValue("find")))
	return nil, nil
}

// mayWrite returns nil if the user may publish to a queue or topic.
func (q *request) mayWrite(name string) error { return q.may(writeQueue.action, writeQueue.on, name) }

// steer pauses, resumes or stops a job.
func steer(q *request) (*view, error) {
	state, ok := map[string]string{"pause": apitypes.JobPaused, "resume": apitypes.JobRunning, "end": apitypes.JobStopped}[q.FormValue("do")]
	if !ok {
		return nil, wrong("a job can be paused, resumed or stopped")
	}
	// If the job has just ended, the next page says so.
	if err := q.ops.SetJobState(q.FormValue("job"), state); err != nil && ops.KindOf(err) != ops.Conflict {
		return nil, err
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause")))
	return nil, nil
}
