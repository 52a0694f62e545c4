package sim

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The topics and groups of the cluster that a mirror copies. A transactional processor reads the first
// partition of mirrorInput as the group processorGroup, and writes to all partitions of mirrorOutput.
const (
	mirrorInput, mirrorOutput    = "input", "output"
	processorGroup, movingGroup  = "processor", "moving"
	foreignProducer, foreignTxns = 0, 1 // producer ids that this cluster gives out too
)

// foreignCluster behaves like Kafka where it matters to a mirror: logs start above 0 and have gaps, leader
// epochs are high, and a transaction's offsets become visible before its markers are written.
type foreignCluster struct {
	w    *world
	rng  *rand.Rand
	logs map[string][]*foreignLog
	// processed is the processor's committed offset, and inTransaction is set until its last marker is written.
	processed     record.Offset
	inTransaction bool
	// needs lists, for each committed offset, the ends that the output's markers give its partitions.
	needs []outputNeed
	// stopped ends all writes but the open transaction's, and lingers keeps that transaction open.
	stopped, lingers bool
	// No request is answered before cutUntil, and no fetch before stalledUntil.
	cutUntil, stalledUntil time.Duration
	epoch                  record.Epoch
}

// outputNeed says that the inputs below an offset are processed only if the output is stable up to ends.
type outputNeed struct {
	below record.Offset
	ends  []record.Offset
}

// foreignLog is a partition of the foreignCluster. It remembers the batches below its log start.
type foreignLog struct {
	start, next, stable record.Offset
	open                bool
	sequence            int32
	batches             []foreignBatch
	// fetchable is how many batches fetches can get so far, as over a slow link.
	fetchable int
}

type foreignBatch struct {
	record.Header
	data []byte
	// marker is the offset of the marker that ends the batch's transaction, or 0 while that is open.
	marker  record.Offset
	aborted bool
}

func newForeignCluster(w *world) *foreignCluster {
	c := &foreignCluster{w: w, rng: rand.New(rand.NewPCG(w.o.Seed, 57)), logs: map[string][]*foreignLog{}, epoch: 1000}
	for _, name := range []string{mirrorInput, mirrorOutput} {
		for _, start := range []record.Offset{0, 1 << 33} {
			c.logs[name] = append(c.logs[name], &foreignLog{start: start, next: start, stable: start, fetchable: math.MaxInt})
		}
	}
	return c
}

func (c *foreignCluster) begin() {
	c.w.every(200*time.Millisecond, func() {
		if !c.stopped {
			c.write(c.logs[mirrorInput][c.rng.IntN(2)], foreignProducer, false)
		}
	})
	c.w.every(300*time.Millisecond, c.process)
	c.w.every(5*time.Second, func() {
		if now := c.w.clock.Mono(); !c.w.healed && c.rng.IntN(3) == 0 { // a restart of the source, or a cut of the link
			c.epoch, c.cutUntil = c.epoch+1, max(c.cutUntil, now+upTo(c.rng, 4*time.Second))
		} else if !c.w.healed {
			c.stalledUntil = max(c.stalledUntil, now+upTo(c.rng, 2*time.Second))
		}
	})
}

// write appends a batch, sometimes after a gap such as compaction leaves.
func (c *foreignCluster) write(l *foreignLog, producer int64, transactional bool) {
	h := record.Template(record.None)
	if transactional {
		h.Attributes |= 1 << 4
	}
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = producer, 0, l.sequence
	var b record.Builder
	b.Reset(h)
	for range 1 + c.rng.IntN(3) {
		b.Add(record.Record{Timestamp: c.w.clock.Now().UnixMilli(), Value: fmt.Append(nil, c.rng.Uint64())})
		l.sequence++
	}
	if len(l.batches) > 0 && c.rng.IntN(8) == 0 {
		l.next += record.Offset(1 + c.rng.IntN(50))
	}
	data, _ := b.AppendTo(nil) // it is small
	l.open = l.open || transactional
	c.add(l, data)
}

func (c *foreignCluster) add(l *foreignLog, data []byte) {
	record.SetBaseOffset(data, l.next)
	record.SetEpoch(data, c.epoch)
	h, _ := record.ParseHeader(data) // it was just built
	l.batches, l.next = append(l.batches, foreignBatch{Header: h, data: data}), h.LastOffset()+1
	if !l.open {
		l.stable = l.next
	}
}

// process runs one transaction.
func (c *foreignCluster) process() {
	if c.inTransaction || c.stopped {
		return
	}
	c.inTransaction = true
	outputs, read, commits := c.logs[mirrorOutput], c.logs[mirrorInput][0].next, c.rng.IntN(4) > 0
	need := outputNeed{below: read}
	for _, l := range outputs {
		c.write(l, foreignTxns, true)
		need.ends = append(need.ends, l.next+1)
	}
	if c.lingers {
		return
	}
	if commits {
		c.processed, c.needs = read, append(c.needs, need)
	}
	written := shard.Gather(len(outputs), func(error) { c.inTransaction = false })
	for _, l := range outputs {
		c.w.after(upTo(c.rng, 1500*time.Millisecond), func() {
			for i := len(l.batches) - 1; i >= 0 && !l.batches[i].Control(); i-- {
				l.batches[i].marker, l.batches[i].aborted = l.next, !commits
			}
			marker, _ := shard.ControlBatch(&shard.Mark{Producer: foreignTxns, Commit: commits}, 0, c.w.clock.Now().UnixMilli()) // it is small
			l.open = false
			c.add(l, marker)
			written(nil)
		})
	}
}

// find returns the position of the first batch that ends at or after an offset.
func (l *foreignLog) find(o record.Offset) int {
	return sort.Search(len(l.batches), func(i int) bool { return l.batches[i].LastOffset() >= o })
}

// foreignLink is one task's connection to the foreignCluster. It implements source.Source.
type foreignLink struct {
	*foreignCluster
	p *process
}

var errForeignDown = errors.New("the source does not answer")

// request runs serve at the source after a delay, and delivers its result after another. Either way may be cut.
func request[T any](x foreignLink, serve func() T, done func(T, error)) {
	cut := func() bool { return x.w.clock.Mono() < x.cutUntil }
	x.p.later(upTo(x.rng, 30*time.Millisecond), func() {
		var result, none T
		lost := cut()
		if !lost {
			result = serve()
		}
		x.p.later(upTo(x.rng, 30*time.Millisecond), func() {
			if lost || cut() {
				done(none, errForeignDown)
			} else {
				done(result, nil)
			}
		})
	})
}

// Topics implements source.Source.
func (x foreignLink) Topics(names []source.Name, done func([]source.Topic, error)) {
	request(x, func() (list []source.Topic) {
		for i, name := range []source.Name{{Topic: mirrorInput}, {Topic: mirrorOutput}} {
			t := source.Topic{Name: name, ID: [16]byte{byte(i + 1)}}
			for n := range int32(len(x.logs[name.Topic])) {
				t.Partitions = append(t.Partitions, source.Partition{Name: name, TopicID: t.ID, Number: n, Leader: n, LeaderEpoch: x.epoch})
			}
			if names == nil || slices.Contains(names, name) {
				list = append(list, t)
			}
		}
		return list
	}, done)
}

// Settings implements source.Source.
func (x foreignLink) Settings(names []source.Name, done func(map[source.Name][]kafkaconfig.Pair, error)) {
	request(x, func() map[source.Name][]kafkaconfig.Pair {
		settings := map[source.Name][]kafkaconfig.Pair{}
		for _, name := range names {
			settings[name] = keptForever()
		}
		return settings
	}, done)
}

// Ends implements source.Source.
func (x foreignLink) Ends(partitions []source.Partition, done func([]source.Ends, error)) {
	request(x, func() (list []source.Ends) {
		for _, p := range partitions {
			l := x.logs[p.Topic][p.Number]
			list = append(list, source.Ends{Start: l.start, Stable: l.stable, High: l.next})
		}
		return list
	}, done)
}

// Offsets implements source.Source.
func (x foreignLink) Offsets(_ func(string) bool, done func([]source.Group, error)) {
	request(x, func() (list []source.Group) {
		for _, name := range []string{processorGroup, movingGroup} {
			list = append(list, source.Group{Name: name, Offsets: []source.Offset{{Topic: mirrorInput, Offset: x.processed}}})
		}
		return list
	}, done)
}

// Rules implements source.Source.
func (foreignLink) Rules(done func([]access.Rule, error)) { done(nil, nil) }

// Cluster implements source.Source.
func (foreignLink) Cluster() string { return "" }

// Close implements source.Source.
func (foreignLink) Close() {}

// Fetch implements source.Source. A fetch without records waits at the source.
func (x foreignLink) Fetch(wants []source.Want, _ int, done func([]source.Fetched, error)) {
	var wait time.Duration
	if !slices.ContainsFunc(wants, func(w source.Want) bool { return w.Offset < x.logs[w.Topic][w.Number].next }) {
		wait = 200 * time.Millisecond
	}
	x.p.later(wait, func() {
		request(x, func() (list []source.Fetched) {
			for _, want := range wants {
				list = append(list, x.read(want))
			}
			return list
		}, done)
	})
}

// read returns a few batches, so that a copy which has fallen behind needs several fetches.
func (c *foreignCluster) read(want source.Want) source.Fetched {
	l := c.logs[want.Topic][want.Number]
	f, i := source.Fetched{Start: l.start, High: l.next, Next: want.Offset}, l.find(want.Offset)
	switch {
	case want.Offset > l.next, want.LastEpoch != source.NoEpoch && (i == 0 || l.batches[i-1].Epoch != want.LastEpoch):
		c.w.fail("the mirror continues %s/%d at %d after epoch %d, which the source has not sent",
			want.Topic, want.Number, want.Offset, want.LastEpoch)
	case c.w.clock.Mono() < c.stalledUntil:
		f.Err = errForeignDown
	case want.Offset < l.start:
		f.Err = source.ErrRemoved
	default:
		for _, b := range l.batches[i:min(i+1+c.rng.IntN(30), len(l.batches), l.fetchable)] {
			f.Batches, f.Next = append(f.Batches, b.data...), b.LastOffset()+1
		}
	}
	return f
}
