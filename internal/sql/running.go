package sql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// End says why a query or a PRINT has ended.
type End uint8

// The reasons. NotEnded also stands for an error.
const (
	NotEnded     End = iota
	Completed        // a pull query or a query over history has returned all its rows
	LimitReached     // LIMIT
	Terminated       // TERMINATE or Session.CloseQuery of a push query or a PRINT; other queries fail
)

// errTerminated is the cause of a context that TERMINATE or Session.CloseQuery has ended.
var errTerminated = errors.New("the query was terminated before it had returned all its rows")

// work is what a client waits for: a SELECT or a PRINT.
type work interface {
	// step does a bounded amount of work, and adds its results to the batch.
	step(now int64) (local.Status, error)
	// buffered returns the size of the batch.
	buffered() (rows, bytes int)
	// heldBytes estimates the memory that counts against the memory budget, including the batch.
	heldBytes() int
	// freeBuffers frees the buffers that are kept only for speed. The batch must be empty.
	freeBuffers()
	// progress returns the counts so far, and the bytes that the work takes from sql.memory.
	progress() (exec.Counters, int64)
}

// running drives a work on its client's goroutine. It takes turns with the other clients, waits for
// records, and checks its sources and the principal's rights before each batch.
type running struct {
	caller
	// info never changes once the query is listed. Its Plan is nil for a PRINT.
	info   Query
	topics []string
	// relations names the declared streams and tables that the query reads.
	relations []string
	work      work
	ctx       context.Context //nolint:containedctx // the query lives as long as this context
	cancel    context.CancelCauseFunc
	logs      *logs
	// chain is nil unless the query has windows or joins a stream.
	chain *task.Chain

	client *budget.Client
	buffer budget.Reservation
	// sending is the size of the batch that the client has, or 0.
	sending int
	pinned  int64
	// hasTurn is set while the query may compute, and turnStart is the monotonic time since then.
	hasTurn   bool
	turnStart time.Duration

	problems problemWatch

	status local.Status
	end    End
	err    error
	closed bool
	// guard runs checkSources after a change of rights, topics or definitions.
	guard *guard.Guard
	// interests and changed are from before the work last looked at its inputs.
	interests []shard.Interest
	changed   <-chan struct{}
	waiter    *shard.Waiter
	woken     chan struct{}

	// mu guards what SHOW QUERIES reads.
	mu       sync.Mutex
	counters exec.Counters
	memory   int64
	problem  string
}

// start authorizes, admits and lists a query that reads the given topics, and whose plan has the given
// number of parts. The caller must close it.
func (s *Session) start(ctx context.Context, info Query, parts int, topics []string, onlyUnsettled bool) (_ *running, err error) {
	e := s.engine
	r := &running{caller: s.caller, info: info, topics: topics, status: local.Status{More: true}, woken: make(chan struct{}, 1)}
	r.info.ID = fmt.Sprintf("%s%d_%d", clientQueryPrefix, e.broker.NodeID(), rand.Uint64N(1e15))
	r.info.State = Running
	r.info.Owner = s.who.Name
	r.info.Created = e.opts.Clock.Now()
	r.info.Properties = plan.HonouredProperties(s.Properties)
	r.guard = guard.New(e.broker.Metadata, r.checkSources)
	r.guard.Begin()
	if err := r.checkRights(); err != nil {
		return nil, err
	}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	disconnect := s.Disconnect
	r.client = e.opts.Budget.Open("the SQL query "+r.info.ID, r.ctx.Done(), func() {
		r.cancel(errorf(Overloaded, nil, "the client did not take the query's rows while memory was short: read them sooner"))
		if disconnect != nil {
			disconnect()
		}
	})
	r.buffer = r.client.Answers.NewReservation()
	err = e.clients.add(r)
	if err == nil {
		r.logs, err = s.openLogs(r.ctx, topics, onlyUnsettled)
	}
	if err == nil {
		r.watch()
		r.pinned = int64(queryBytes + r.logs.partitions*partitionBytes + planBytes(info.Text, parts))
		err = e.opts.Memory.Pin(r.pinned)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *running) checkRights() error {
	for _, topic := range r.topics {
		if err := r.authorize(access.Consume, topic); err != nil {
			return err
		}
	}
	return nil
}

// checkSources fails if a source was deleted or a right was withdrawn.
func (r *running) checkSources() error {
	if err := r.checkRights(); err != nil {
		return err
	}
	for name, t := range r.logs.topics {
		if r.engine.broker.Jobs.Topic(t.ID) == nil {
			return deletedTopic(name)
		}
	}
	return r.checkRelations()
}

func (r *running) checkRelations() error {
	for _, name := range r.relations {
		if r.engine.definitions(r.tenant).relation(name) == nil {
			return fmt.Errorf("the query's source %s was deleted by DROP", syntax.FormatName(name))
		}
	}
	return nil
}

// retry calls open until that no longer answers "not yet".
func (r *running) retry(open func() error) error {
	for {
		err := open()
		if !errors.Is(err, exec.ErrNotYet) {
			return err
		}
		waited, err := r.logs.catchUp(r.ctx)
		if err == nil && !waited {
			err = r.engine.sleep(r.ctx, retryInterval)
		}
		if err != nil {
			return err
		}
	}
}

// next works until the batch, which the caller has emptied, has rows. It returns false when the query has ended.
func (r *running) next(w work) (found bool) {
	r.work = w
	if r.sending > 0 {
		r.client.Answers.EndTransfer(r.sending)
		r.sending = 0
	}
	for !found && !r.closed && r.end == NotEnded && r.err == nil {
		err := r.engine.guard(r.info.Text, func() (err error) {
			found, err = r.advance()
			return err
		})
		if cause := context.Cause(r.ctx); err != nil && errors.Is(cause, errTerminated) && r.follows() {
			r.end = Terminated
		} else if err != nil && cause != nil {
			r.err = asError(cause, r.info.Text)
		} else {
			r.err = err
		}
	}
	return found
}

// follows reports whether the work waits for new records, so that its client expects no complete result.
func (r *running) follows() bool { return r.info.Plan == nil || r.info.Plan.Mode == plan.Push }

// advance waits if there is nothing to do, and takes one turn. It reports whether there are rows or problems to deliver.
func (r *running) advance() (found bool, err error) {
	if !r.status.More {
		r.wait()
	}
	if err := context.Cause(r.ctx); err != nil {
		return false, err
	}
	if err := r.turn(); err != nil {
		return false, err
	}
	if err := r.guard.Check(); err != nil {
		return false, err
	}
	rows, bytes := r.work.buffered()
	waited, err := r.logs.catchUp(r.ctx)
	r.status.More = r.status.More || waited
	switch {
	case err != nil:
		return false, err
	case r.status.LimitReached:
		r.end = LimitReached
	case r.status.Done:
		r.end = Completed
	}
	if rows > 0 {
		r.engine.rowsSent.Add(int64(rows))
		r.client.Answers.BeginTransfer()
		r.sending = max(bytes, 1)
	}
	if r.problems.watched {
		r.status.WakeAt = min(r.status.WakeAt, r.problems.update(&r.counters, r.engine.now()))
	}
	return rows > 0 || r.problems.due, nil
}

// problemWatch decides when a client is told of a running query's problems.
type problemWatch struct {
	watched, due bool
	// The client was last told of count problems, at the clock's time toldAt in ms.
	count, toldAt int64
}

// update sets due. It returns the time at which it must be called again, or exec.Never.
func (w *problemWatch) update(counters *exec.Counters, now int64) (wakeAt int64) {
	var count int64
	for i, n := range counters {
		if exec.Counter(i).Warns() {
			count += n
		}
	}
	next := w.toldAt + problemInterval.Milliseconds()
	w.due = count > w.count && (now >= next || now < w.toldAt)
	if w.due {
		w.count, w.toldAt = count, now
	} else if count > w.count {
		return next
	}
	return exec.Never
}

// watch notes the state of the inputs. The work must then look at all of them before the next wait.
func (r *running) watch() {
	r.changed, r.interests = r.engine.broker.WatchRoutes(), r.logs.interests(r.interests[:0])
}

// wait returns when records, topics or rights have changed since watch, the work's time is due, or the query is ended.
func (r *running) wait() {
	r.logs.readLimit = firstReadBytes
	if r.work.heldBytes() > idleBytes {
		r.work.freeBuffers()
	}
	r.buffer.Resize(r.work.heldBytes())
	if r.waiter == nil {
		r.waiter = r.engine.broker.NewWaiter(r.wake)
	}
	timeout := longestWait
	if ms := r.status.WakeAt - r.engine.now(); ms < longestWait.Milliseconds() {
		timeout = time.Duration(ms) * time.Millisecond
	}
	if len(r.interests) != r.logs.partitions { // partitions were added, which nobody watches yet
		timeout = 0
	}
	r.waiter.Wait(r.interests, 1, timeout)
	select {
	case <-r.woken:
	case <-r.changed:
	case <-r.ctx.Done():
	}
	r.waiter.Cancel()
	r.watch()
}

// wake ends the current or the next wait. Any goroutine may call it.
func (r *running) wake() {
	select {
	case r.woken <- struct{}{}:
	default:
	}
}

// report keeps the latest problem with a record, for SHOW QUERIES EXTENDED.
func (r *running) report(p exec.Problem) {
	text := p.Error()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problem = text
}

func (r *running) describe(withStatus bool) *Query {
	q := r.info
	if q.Plan != nil {
		q.PlanText = q.Plan.Explain()
	}
	if withStatus {
		r.mu.Lock()
		defer r.mu.Unlock()
		q.Status = &Status{Counters: r.counters, MemoryBytes: r.memory}
		if r.problem != "" {
			q.Status.Errors = []string{r.problem}
		}
	}
	return &q
}

// close reports false if the query was closed already.
func (r *running) close() bool {
	if r.closed {
		return false
	}
	r.closed = true
	r.cancel(nil)
	if r.chain != nil {
		r.chain.Close()
	}
	r.engine.clients.remove(r)
	r.client.Close()
	_ = r.engine.opts.Memory.Pin(-r.pinned) // releasing never fails
	return true
}

// clientQueries lists the queries that the clients of a node wait for.
type clientQueries struct {
	mu     sync.Mutex
	all    map[*running]struct{}
	byUser map[string]int
	closed bool
}

var errStopping = fmt.Errorf("%w: run the query again, at another node if there is one", broker.ErrClosed)

func (c *clientQueries) add(r *running) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return errStopping
	case c.byUser[r.who.Name] >= maxClientQueries:
		return errorf(Overloaded, nil, "%s already waits for %d queries at this node: close or TERMINATE some", r.who, maxClientQueries)
	case c.all == nil:
		c.all, c.byUser = map[*running]struct{}{}, map[string]int{}
	}
	c.all[r] = struct{}{}
	c.byUser[r.who.Name]++
	return nil
}

func (c *clientQueries) remove(r *running) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, listed := c.all[r]; listed {
		delete(c.all, r)
		c.byUser[r.who.Name]--
		if c.byUser[r.who.Name] == 0 {
			delete(c.byUser, r.who.Name)
		}
	}
}

func (c *clientQueries) list() []*running {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.all))
}

func (c *clientQueries) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for r := range c.all {
		r.cancel(errStopping)
	}
}
