package sim

import (
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// world is one run: its clock, nodes, network, clients and their histories. Everything
// happens on the goroutine that calls run, in the order of the clock's timers.
type world struct {
	o     Options
	clock *clock.Virtual
	// Separate random sources, so that dropping a fault changes little else.
	net, disks, clients, faults, secrets *rand.Rand

	// nodes are the cluster's nodes with data by id, and applicants the machines that are to join it.
	// machines has these, the gateways and all former ones.
	nodes, applicants, machines []*node
	gateways                    []*node // the members that are not in nodes
	touched                     []*node // nodes with work to do now
	cut                         map[[2]record.NodeID]bool

	trace
	history
	elections elections
	roster    roster
	promises  map[record.NodeID]*replica.Promises
	queues    queueHistory
	shares    *shareHistory // nil in a run without a share group
	reshards  *resharding   // nil without putters
	mirror    *mirrorClient // nil without a mirror
	tiering   *tiering      // nil without object storage
	multi     *multiClients // nil without Redis transactions
	devices   []*device
	// connect is nil without connectors.
	connect *connectClient
	// guests are other clusters that share this world's clock and bucket.
	guests []*world
	// servedLogStarts holds, by partition, the highest log start offset of any member that sent
	// snapshot data.
	servedLogStarts map[record.PartitionID]record.Offset
	cover           Coverage
	actors          []actor
	connections     connections
	sessions        uint64 // counts connection sessions
	// changing names the operator's change of the members that is under way, "" if there is none.
	// changes counts such changes, which overlap in a cluster that scales.
	changing string
	changes  int
	// withholds, if set, says which of the planner's commands are lost.
	withholds func(*memberstate.Place) bool
	growing   bool
	fastest   time.Duration // the most that any clock has been ahead
	jumped    time.Duration // the sum of all jumps, in both directions
	setBack   time.Duration // the most that a clock has fallen behind the fastest
	variant   variant
	plan      []plannedFault
	healAt    time.Duration
	healed    bool          // the random faults have ended
	lasting   *lastingPhase // nil except during the lasting faults
	loss      float64
	disturbed time.Duration // end of the current disturbance; see disturb
	failure   error
	// w.unrepeatable is set if errors were injected into Pebble's files; see
	// Result.Unrepeatable.
	unrepeatable bool

	// steady keeps connections from being reset at random.
	steady bool
	// restores counts the restores of disks. Each ends the messages in flight, which would tell a node that its disk is old.
	restores int
}

// variant changes a run for tests, in ways that clients must not be able to observe.
type variant struct {
	cast      func() // creates actors in place of the default ones
	rewriting store.Rewriting
	// variant.folder, if set, is a real directory that the node uses instead of a simulated
	// disk.
	folder string
	// direct makes the WAL use direct I/O.
	direct bool
	// If cutEvery is n > 0, the power is cut after every n syncs.
	cutEvery int
	// lastingFault, if set, chooses the only sick node of the lasting phase, and starts its fault.
	lastingFault func(*lastingPhase)
}

// Failure is a run that violated a check.
type Failure struct {
	Options Options
	At      time.Duration // virtual time
	Err     error
	// Faults is the number of faults in the schedule.
	Faults int
}

func (f *Failure) Error() string {
	return fmt.Sprintf("after %v: %v\n  options: %v\n  repeat:  %s", f.At.Round(time.Millisecond), f.Err, f.Options, f.Options.Command())
}

// Unwrap returns the underlying error.
func (f *Failure) Unwrap() error { return f.Err }

// Result is the outcome of a run.
type Result struct {
	// Trace is the hash of everything that happened.
	Trace    uint64
	Coverage Coverage
	Virtual  time.Duration
	// Unrepeatable is set if errors were injected into Pebble's files. The state after a
	// restart then depends on the timing of Pebble's goroutines, not only on the seed.
	Unrepeatable bool
	// Failure is nil if nothing was wrong.
	Failure *Failure
}

// jitter makes Raft's election timeouts, which are drawn from crypto/rand, a
// function of the seed.
type jitter struct{ io.Reader }

// Run carries out one run. Only one may be under way in a process: Raft's
// random source is global.
func Run(o Options) Result { return newWorld(o).run() }

func (w *world) run() Result {
	o := w.o
	err := w.guarded()
	w.close()
	r := Result{Trace: w.hash, Coverage: w.cover, Virtual: w.clock.Mono(), Unrepeatable: w.unrepeatable}
	if err != nil {
		r.Failure = &Failure{Options: o, At: w.clock.Mono(), Err: err, Faults: len(w.plan)}
	}
	return r
}

// close ends all processes.
func (w *world) close() {
	for _, n := range w.machines {
		n.close()
	}
	for _, g := range w.guests {
		g.close()
	}
}

func newWorld(o Options) *world {
	w := &world{
		o: o, clock: clock.NewVirtual(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)),
		cut: map[[2]record.NodeID]bool{}, connections: connections{}, loss: o.Loss,
		promises: map[record.NodeID]*replica.Promises{}, servedLogStarts: map[record.PartitionID]record.Offset{},
	}
	for i, r := range []**rand.Rand{&w.net, &w.disks, &w.clients, &w.faults, &w.secrets} {
		*r = rand.New(rand.NewPCG(o.Seed, uint64(i)+100))
	}
	w.trace = trace{w: w, hasher: fnv.New64a()}
	w.history.init(w)
	w.elections.init(w)
	w.roster.init(w)
	return w
}

// seedJitter seeds Raft's random source, and returns the function that restores it.
func (w *world) seedJitter() (restore func()) {
	old := crand.Reader
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], w.o.Seed)
	crand.Reader = jitter{rand.NewChaCha8(key)}
	return func() { crand.Reader = old }
}

// guarded runs the world from its seed, and turns a panic of the product into a failure.
func (w *world) guarded() (err error) {
	defer w.seedJitter()()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	if err := w.begin(); err != nil {
		return err
	}
	return w.phases()
}

// phases runs the random faults, the lasting ones if the run has any, the healing phase and the final checks.
func (w *world) phases() error {
	w.until(w.healAt)
	if w.failure == nil && w.o.Lasting > 0 {
		w.runLastingPhase()
	}
	if w.failure != nil {
		return w.failure
	}
	w.note("--- healing")
	w.heal()
	end := w.healAt + w.o.Liveness
	for w.failure == nil && !w.quiescent() { // called only once per step, because it runs the scrubber
		if w.clock.Mono() >= end {
			w.noteGroups()
			w.fail("no progress: %v after all faults were healed: %s", w.o.Liveness, w.unfinished())
			break
		}
		w.until(min(w.clock.Mono()+200*time.Millisecond, end))
	}
	if w.failure != nil {
		return w.failure
	}
	w.note("--- final checks")
	w.verify()
	return w.failure
}

// until runs events up to the virtual time end.
func (w *world) until(end time.Duration) {
	for w.failure == nil {
		w.settle()
		d, ok := w.clock.Next()
		left := end - w.clock.Mono()
		if !ok || d > left {
			w.clock.Advance(max(left, 0))
			return
		}
		w.clock.Advance(d)
	}
}

// settle runs the immediate work of every touched node.
func (w *world) settle() {
	for len(w.touched) > 0 && w.failure == nil {
		n := w.touched[0]
		w.touched = append(w.touched[:0], w.touched[1:]...)
		n.touched = false
		n.work()
	}
	for _, g := range w.guests {
		g.settle()
		if g.failure != nil {
			w.fail("in the second cluster: %v", g.failure)
		}
	}
}

// fail ends the run. Only the first failure is kept.
func (w *world) fail(format string, args ...any) {
	if w.failure == nil {
		w.failure = fmt.Errorf(format, args...)
		w.note("FAILURE: %v", w.failure)
	}
}

// after schedules f as a separate event after the delay d.
func (w *world) after(d time.Duration, f func()) { w.clock.AfterFunc(d, f) }

// upTo draws a time in (0, d].
func upTo(rng *rand.Rand, d time.Duration) time.Duration {
	if d <= 0 {
		return 1
	}
	return time.Duration(rng.Int64N(int64(d))) + 1
}

// logged returns an upper bound on log time, as timers count it: each jump of a clock can make
// it step forward, and a rewind does not take that back.
func (w *world) logged() time.Duration { return w.clock.Mono() + w.jumped }

// around returns a random duration between d/4 and 7d/4, so its mean is d.
func around(rng *rand.Rand, d time.Duration) time.Duration {
	return d/4 + time.Duration(rng.Int64N(int64(d)*3/2+1))
}

// seeded returns random bytes for the product.
func (w *world) seeded() io.Reader {
	var key [32]byte
	for i := range 4 {
		binary.LittleEndian.PutUint64(key[i*8:], w.secrets.Uint64())
	}
	return rand.NewChaCha8(key)
}

func is(err error, any ...error) bool {
	for _, e := range any {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
