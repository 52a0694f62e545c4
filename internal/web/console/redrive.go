package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// job redrives or deletes dead letters in order. It keeps running after the page that started
// it is closed.
type job struct {
	id       string
	b        *broker.Broker
	from, to *queues.Queue // job.to is nil if the job deletes the messages
	which    func(*dead, *record.Record) bool
	offsets  []record.Offset // if nil, the filter job.which selects the records
	changes  []change
	value    []byte // the edited value, for a single message
	rate     int
	stopAt   int // stop once this many messages are dead-lettered again
	most     int
	end      record.Offset // records from this offset on are ignored
	ended    chan struct{}

	mu       sync.Mutex
	total    int
	done     int
	again    int
	seen     record.Offset // the offset that countAgain has reached
	paused   bool
	stopped  bool
	finished time.Time
	err      error
}

// jobView is a job as a page shows it.
type jobView struct {
	ID, Text        string
	Done, Total     int
	Running, Paused bool
	Bad             bool
}

type jobs struct {
	mu  sync.Mutex
	all []*job
}

// start starts a job, unless one is already running on the same queue.
func (j *jobs) start(x *job) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, other := range j.all {
		if other.from == x.from && other.running() {
			return wrong("messages of %s are already being redriven or deleted: wait for that job, or stop it", x.from.Name())
		}
	}
	if len(j.all) >= maxJobs {
		i := slices.IndexFunc(j.all, func(x *job) bool { return !x.running() })
		if i < 0 {
			return wrong("%d redrive or delete jobs are already running", maxJobs)
		}
		j.all = slices.Delete(j.all, i, i+1)
	}
	x.id, x.ended = rand.Text()[:8], make(chan struct{})
	x.end = x.from.Partition().LastStable()
	x.seen = x.end
	j.all = append(j.all, x)
	go x.run()
	return nil
}

// views returns the running and recently finished jobs of the request's vhost.
func (j *jobs) views(q *request) (all []jobView) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, x := range slices.Backward(j.all) {
		if x.from.Tenant() == q.vhost && q.mayRead(x.from.Name()) == nil && (x.running() || time.Since(x.finished) < quiet) {
			all = append(all, x.view(q.Context()))
		}
	}
	return all
}

func (x *job) running() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.finished.IsZero()
}

// run processes the queue in batches. With a rate limit, each batch holds the messages allowed
// in a tenth of a second.
func (x *job) run() {
	defer close(x.ended)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	next := x.from.Partition().LogStartOffset()
	var err error
	for err == nil && next < x.end && x.goOn(ctx) {
		began := time.Now()
		most := 500
		if x.rate > 0 {
			most = max(x.rate/10, 1)
		}
		if x.most > 0 {
			most = min(most, x.most-x.done)
		}
		var some []record.Record
		some, next, err = x.choose(ctx, next, most)
		if err == nil && len(some) > 0 {
			err = x.move(ctx, some)
		}
		if x.rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(len(some)) * time.Second / time.Duration(x.rate))))
		}
		if x.most > 0 && x.done >= x.most {
			break
		}
	}
	x.mu.Lock()
	x.err, x.finished = err, time.Now()
	x.mu.Unlock()
}

// goOn waits while the job is paused, and reports whether it should continue.
func (x *job) goOn(ctx context.Context) bool {
	for {
		x.countAgain(ctx)
		x.mu.Lock()
		if x.stopAt > 0 && x.again >= x.stopAt {
			x.stopped = true
		}
		paused, stopped := x.paused, x.stopped
		x.mu.Unlock()
		if stopped || !paused {
			return !stopped
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// choose returns the job's next selected records, and the offset at which to continue. The
// parameter most limits the number of records.
func (x *job) choose(ctx context.Context, next record.Offset, most int) (some []record.Record, on record.Offset, err error) {
	on = x.end
	if x.offsets != nil {
		for len(x.offsets) > 0 && len(some) < most {
			rec, _, err := one(ctx, x.from, x.offsets[0])
			if err != nil {
				return nil, next, err
			}
			if x.offsets = x.offsets[1:]; rec != nil {
				some = append(some, *rec)
			}
		}
		if len(x.offsets) > 0 {
			on = next
		}
		return some, on, nil
	}
	size := 0
	err = forward(ctx, x.from, next, x.end, func(rec *record.Record, appended int64) bool {
		if x.which(newDeadLetter(x.from, rec, appended, false), rec) {
			some = append(some, rec.Clone())
			size += len(rec.Value)
		}
		on = rec.Offset + 1
		return len(some) < most && size < maxScanBytes
	})
	if err == nil && len(some) < most && size < maxScanBytes {
		on = x.end
	}
	return some, on, err
}

// move publishes records to the target, and removes the confirmed ones from the queue. A crash
// in between duplicates records but never loses them.
func (x *job) move(ctx context.Context, some []record.Record) error {
	var refused error
	if x.to != nil {
		if some, refused = x.send(ctx, some); len(some) == 0 {
			return refused
		}
	}
	offsets, sizes := make([]record.Offset, len(some)), make([]int, len(some))
	for i := range some {
		offsets[i], sizes[i] = some[i].Offset, len(some[i].Value)
	}
	n, err := broker.AwaitValueContext(ctx, func(done func(int64, error)) { x.from.Discard(offsets, sizes, done) })
	x.mu.Lock()
	x.done += len(some)
	x.mu.Unlock()
	if err == nil && n < int64(len(some)) && x.to == nil {
		return fmt.Errorf("a consumer holds %s: close its connection first", count(int64(len(some))-n, "message"))
	}
	return cmp.Or(refused, err)
}

// send publishes the records. It returns the records that were confirmed, and the error for the
// others.
func (x *job) send(ctx context.Context, some []record.Record) (arrived []record.Record, failed error) {
	type answer struct {
		index int
		err   error
	}
	answers := make(chan answer, len(some))
	sent := 0
	for i, rec := range some {
		if rec.Value, failed = x.editedValue(&rec); failed != nil {
			break
		}
		if failed = publish(x.b, x.to, &rec, func(err error) { answers <- answer{i, err} }); failed != nil {
			break
		}
		sent++
	}
	for range sent {
		select {
		case a := <-answers:
			if failed = cmp.Or(failed, a.err); a.err == nil {
				arrived = append(arrived, some[a.index])
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	slices.SortFunc(arrived, func(a, b record.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	return arrived, failed
}

// editedValue returns the value that a record is sent with.
func (x *job) editedValue(rec *record.Record) ([]byte, error) {
	switch {
	case x.value != nil:
		return x.value, nil
	case x.changes == nil:
		return rec.Value, nil
	}
	changed, err := apply(rec.Value, x.changes)
	if err != nil {
		return nil, fmt.Errorf("the message at offset %d cannot be changed: %w", rec.Offset, err)
	}
	return changed, nil
}

// publish sends a record to a queue or a topic.
func publish(b *broker.Broker, to *queues.Queue, rec *record.Record, done func(error)) error {
	var batch record.Builder
	batch.Reset(record.Template(record.None))
	batch.Add(*rec)
	bytes, err := batch.AppendTo(nil)
	if err != nil {
		return fmt.Errorf("writing a record: %w", err)
	}
	b.Queues.Publish(&queues.Publish{
		Batch: bytes, Targets: []*queues.Queue{b.TargetOf(to, rec)},
		Info: queues.BatchInfo{Priority: deadletter.PriorityOf(rec, 0), Bytes: int64(len(rec.Value))},
		Done: func(p *queues.Publish) { done(p.Err) },
	})
	return nil
}

// countAgain counts the messages that were dead-lettered again since the job started.
func (x *job) countAgain(ctx context.Context) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.to == nil {
		return
	}
	end := x.from.Partition().LastStable()
	if x.seen >= end {
		return
	}
	_ = forward(ctx, x.from, x.seen, end, func(rec *record.Record, _ int64) bool { // retried on the next call
		history, err := deadletter.Deaths(rec)
		if err == nil && len(history) > 0 && history[0].Queue == x.to.Name() && (len(history) > 1 || history[0].Count > 1) {
			x.again++
		}
		return true
	})
	x.seen = end
}

// view returns a job's progress.
func (x *job) view(ctx context.Context) jobView {
	x.countAgain(ctx)
	x.mu.Lock()
	defer x.mu.Unlock()
	v := jobView{ID: x.id, Done: x.done, Total: max(x.total, x.done), Running: x.finished.IsZero(), Paused: x.paused}
	did := "deleted from " + x.from.Name()
	if x.to != nil {
		did = "redriven to " + x.to.Name()
	}
	v.Text = fmt.Sprintf("%s of %s %s.", count(x.done), count(v.Total, "message"), did)
	if !v.Running && x.err == nil && !x.stopped {
		v.Text, v.Total = fmt.Sprintf("%s %s.", count(x.done, "message"), did), x.done
	}
	switch {
	case x.to == nil:
	case x.again == 0:
		v.Text += " None were dead-lettered again."
	default:
		v.Text += fmt.Sprintf(" %s dead-lettered again.", count(x.again))
		v.Bad = true
	}
	switch {
	case x.err != nil:
		v.Text, v.Bad = v.Text+" Stopped by an error: "+x.err.Error()+".", true
	case x.stopped && !v.Running && x.stopAt > 0 && x.again >= x.stopAt:
		v.Text += " The remaining messages were not redriven."
	case x.stopped && !v.Running:
		v.Text += " Stopped by a user."
	case v.Running && x.rate > 0:
		v.Text += fmt.Sprintf(" %s left.", span(time.Duration(v.Total-v.Done)*time.Second/time.Duration(x.rate)))
	}
	return v
}

// newJob parses the form's selection of messages.
func (q *request) newJob() (*job, error) {
	from := q.b.Queue(q.vhost, q.FormValue("name"))
	if from == nil {
		return nil, missing("queue", q.FormValue("name"))
	}
	x := &job{b: q.b, from: from}
	if text := q.FormValue("offsets"); text != "" {
		for one := range strings.SplitSeq(text, ",") {
			o, err := strconv.ParseInt(one, 10, 64)
			if err != nil {
				return nil, wrong("%q is not an offset", one)
			}
			x.offsets = append(x.offsets, record.Offset(o))
		}
		x.total = len(x.offsets)
		return x, nil
	}
	match, err := decoder{q.c, q.vhost, q.FormValue("name")}.parseFilter(q.FormValue("find"))
	if err != nil {
		return nil, wrong("%w", err)
	}
	why := q.FormValue("cause")
	x.which = func(d *dead, rec *record.Record) bool { return (why == "" || d.Cause == why) && match(rec) }
	total, err := q.number("total", 0, 0, 1<<40)
	x.total = int(total)
	return x, err
}

func redrive(q *request) (*view, error) {
	x, err := q.newJob()
	if err != nil {
		return nil, err
	}
	to := q.b.QueuesOf(q.vhost, strings.TrimSpace(q.FormValue("to")))
	if len(to) == 0 {
		return nil, missing("queue or topic", q.FormValue("to"))
	}
	if x.to = to[0]; x.to == x.from {
		return nil, wrong("the messages are in %s already", x.to.Name())
	}
	speed, errRate := q.number("rate", 0, 0, 1_000_000)
	stopAt, errStop := q.number("stop", 0, 0, 1<<30)
	x.changes, err = parseChanges(q.FormValue("changes"))
	if err = errors.Join(errRate, errStop, err, q.mayWrite(x.to.Name())); err != nil {
		return nil, err
	}
	x.rate, x.stopAt = int(speed), int(stopAt)
	if q.FormValue("edited") != "" && len(x.offsets) == 1 {
		x.value = []byte(strings.ReplaceAll(q.FormValue("value"), "\r\n", "\n"))
	}
	if q.FormValue("go") == "one" {
		x.most, x.total = 1, 1
	}
	return q.begin(x)
}

func discard(q *request) (*view, error) {
	x, err := q.newJob()
	if err != nil {
		return nil, err
	}
	return q.begin(x)
}

// begin starts a job, waits briefly so that a short job finishes, and redirects back to the
// page.
func (q *request) begin(x *job) (*view, error) {
	if err := q.c.jobs.start(x); err != nil {
		return nil, err
	}
	select {
	case <-x.ended:
	case <-time.After(300 * time.Millisecond):
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause"), "find", q.FormValue("find")))
	return nil, nil
}

// mayWrite returns nil if the user may publish to a queue or topic.
func (q *request) mayWrite(name string) error { return q.may(writeQueue.action, writeQueue.on, name) }

// steer pauses, resumes or stops a job.
func steer(q *request) (*view, error) {
	q.c.jobs.mu.Lock()
	defer q.c.jobs.mu.Unlock()
	for _, x := range q.c.jobs.all {
		if x.id != q.FormValue("job") || x.from.Tenant() != q.vhost || q.mayRead(x.from.Name()) != nil {
			continue
		}
		x.mu.Lock()
		switch q.FormValue("do") {
		case "pause":
			x.paused = true
		case "resume":
			x.paused = false
		case "end":
			x.stopped, x.paused = true, false
		}
		x.mu.Unlock()
	}
	q.redirect(q.link("dead-letters", "cause", q.FormValue("cause")))
	return nil, nil
}
