package sim

import (
	"encoding/binary"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file holds the Redis Streams clients, which use any node. Idempotent producers add jobs,
// and the consumers of one group move each job to a second stream, atomically with its
// acknowledgement. streamhistory.go checks their observations.

// The streams' names have the same hash tag, so they are in the same shard.
const (
	jobStream  = "{work}jobs"
	doneStream = "{work}done"
	jobGroup   = "workers"
)

// streamClient is a Redis Streams client with one request in flight at a time.
type streamClient struct {
	w       *world
	h       *streamHistory
	name    string
	choose  func() streamStep // nil: nothing to do now
	asking  bool
	ending  bool
	sending *streamJob   // a producer's unacknowledged job
	held    []*streamJob // a consumer's pending jobs
}

// streamStep is a client operation that runs on a node.
type streamStep func(at *streamCall)

// streamCall is a step under way.
type streamCall struct {
	b          *broker.Broker
	jobs, done *shard.Partition
	in         redisstream.In
	// streamCall.end responds to the client. If err is nil, the client runs the given function.
	end func(err error, then func())
}

// makeStreamActors creates the stream clients.
func (w *world) makeStreamActors() {
	if !w.o.Streams {
		return
	}
	h := &streamHistory{w: w, byID: map[record.EntryID]*streamJob{}}
	for i := range 6 {
		c := &streamClient{w: w, h: h, name: fmt.Sprint("stream-client-", i)}
		c.choose = [...]func() streamStep{c.keep, c.produce, c.produce, c.consume, c.consume, c.consume}[i]
		w.actors = append(w.actors, c)
	}
}

func (c *streamClient) begin()  { c.tick() }
func (c *streamClient) finish() { c.ending = true }

func (c *streamClient) busy() string {
	if !c.h.complete() {
		return "the jobs of the stream are not all done"
	}
	return ""
}

func (c *streamClient) tick() {
	pace := c.w.o.Pace
	if c.ending {
		pace /= 8
		if c.h.complete() {
			return
		}
	}
	c.w.after(around(c.w.clients, pace), c.tick)
	if c.asking {
		return
	}
	step := c.choose()
	if step == nil {
		return
	}
	c.asking = true
	c.w.ask(c.w.randomVoter(jobStream, 0), 0, func(b *broker.Broker, reply func(func())) {
		at := &streamCall{b: b, end: func(err error, then func()) { reply(func() { c.answered(err, then) }) }}
		if at.open() {
			step(at)
		}
	}, func() { c.asking = false })
}

func (c *streamClient) answered(err error, then func()) {
	c.asking = false
	switch {
	case err == nil:
		then()
	case !isTransient(err) &&
		!is(err, redisstream.ErrMoved, redisstream.ErrUnknown, broker.ErrUnknownPartition, broker.ErrUnknownTopic, broker.ErrNoRoom):
		c.w.fail("%s: %v", c.name, err)
	}
}

// open looks up the two streams. If one is missing, open creates it, ends the call and returns
// false.
func (at *streamCall) open() bool {
	var parts []*shard.Partition
	for _, name := range []string{jobStream, doneStream} {
		t := at.b.Metadata.TopicOf("", name)
		if t == nil {
			at.b.CreateStream(nil, "", name, func(_ *shard.Topic, _ bool, err error) { at.end(err, func() {}) })
			return false
		}
		parts = append(parts, t.Partitions[0])
	}
	if parts[0].Replica() == nil { // a remote read would block the simulator
		at.end(broker.ErrNotLeader, nil)
		return false
	}
	at.jobs, at.done, at.in = parts[0], parts[1], redisstream.In{Partition: parts[0].ID(), Group: jobGroup}
	return true
}

// keep sets the streams up, and then audits them repeatedly.
func (c *streamClient) keep() streamStep {
	if c.h.ready() {
		return c.h.audit()
	}
	n := c.h.setUp
	return func(at *streamCall) {
		all := redisstream.Window{Seconds: redisstream.MaxWindowSeconds, Size: redisstream.MaxWindowSize}
		cmd := [setUpSteps]redisstream.Command{
			&redisstream.Configure{In: at.in, Window: all},
			&redisstream.Configure{In: redisstream.In{Partition: at.done.ID()}, Window: all},
			&redisstream.Create{In: at.in},
		}[n]
		at.b.RedisGroups.Propose(nil, at.jobs, nil, cmd, func(_ any, err error) {
			if is(err, redisstream.ErrExists) {
				err = nil
			}
			at.end(err, func() { c.h.setUp++ })
		})
	}
}

// entry returns the idempotent append of a job.
func (j *streamJob) entry(done func(*shard.Append)) *shard.Append {
	value := binary.LittleEndian.AppendUint64(nil, uint64(j.number))
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Value: value})
	batch, _ := b.Batch() // cannot fail without compression
	a := &shard.Append{Batch: batch, Done: done}
	a.Conditions.Message.Producer[0] = 1 + byte(j.number%8)
	copy(a.Conditions.Message.Key[:], value)
	return a
}

// produce sends a job until it is acknowledged. Some appends also trim entries that the group
// has finished.
func (c *streamClient) produce() streamStep {
	if c.sending == nil {
		if !c.h.ready() || c.ending {
			return nil
		}
		if n := len(c.h.jobs); n > 0 && c.w.clients.IntN(8) == 0 {
			c.sending = c.h.jobs[c.w.clients.IntN(n)] // a late duplicate
		} else {
			c.sending = c.h.newJob()
		}
	}
	j := c.sending
	return func(at *streamCall) {
		a := j.entry(func(a *shard.Append) {
			at.end(a.Err, func() {
				c.h.added(j, a.ID)
				c.sending = nil
			})
		})
		if j.number%4 == 0 {
			a.Conditions.Trim = redisstream.Trim{By: redisstream.TrimByCount, Refs: redisstream.OnlyAcked}
		}
		at.jobs.AppendAnywhere(a)
		at.b.Help()
	}
}

func (c *streamClient) consume() streamStep {
	held, dice := c.held, c.w.clients.IntN(8)
	c.held = nil
	switch {
	case !c.h.ready():
		return nil
	case len(held) == 0 && dice < 6:
		return c.read
	case len(held) == 0:
		return c.reclaim()
	case dice == 0 && !c.ending:
		return func(at *streamCall) {
			cmd := &redisstream.Release{In: at.in, Entries: runsOf(held), Count: redisstream.CountSame}
			at.b.RedisGroups.Propose(nil, at.jobs, nil, cmd, func(_ any, err error) { at.end(err, func() {}) })
		}
	}
	return c.move(held, dice%2 == 0)
}

func runsOf(jobs []*streamJob) (runs []redisstream.Run) {
	for _, j := range jobs {
		runs = append(runs, redisstream.Run{ID: j.id, Offset: -1, N: 1})
	}
	return runs
}

// batchSize returns how many jobs a consumer asks for.
func (c *streamClient) batchSize() int {
	if c.ending {
		return 100
	}
	return 1 + c.w.clients.IntN(6)
}

func (c *streamClient) read(at *streamCall) {
	g := at.b.RedisGroups.Group(at.jobs, []byte(jobGroup))
	if g == nil {
		at.end(redisstream.ErrUnknown, nil)
		return
	}
	var offered []*streamJob
	g.Deliver(nil, &redisgroups.Delivery{
		Consumer: c.name, Most: c.batchSize(),
		Each: func(id record.EntryID, r *record.Record) bool {
			j := c.h.jobs[binary.LittleEndian.Uint64(r.Value)]
			c.h.added(j, id)
			offered = append(offered, j)
			return true
		},
		Done: func(t redisstream.Taken, _ error) { // ignore disk errors; a persistent one fails the final check
			at.end(nil, func() {
				c.held = offered[t.Skipped:][:t.N]
				for _, j := range c.held {
					c.h.delivered(j, 1, 0)
				}
			})
		},
	})
}

// reclaim claims pending entries that other consumers have abandoned or released.
func (c *streamClient) reclaim() streamStep {
	asked := c.h.moment()
	return func(at *streamCall) {
		at.b.RedisGroups.Propose(nil, at.jobs, nil, &redisstream.Reclaim{
			In:       at.in,
			Consumer: c.name,
			MinIdle:  1000,
			Most:     c.batchSize(),
		}, func(r any, err error) {
			at.end(err, func() {
				for _, l := range r.(redisstream.Reclaimed).PendingEntries {
					j := c.h.byID[l.ID]
					c.h.delivered(j, l.Count+1, asked)
					c.held = append(c.held, j)
				}
			})
		})
	}
}

// move adds jobs to doneStream and acknowledges them in jobStream. If the parameter deleting is
// set, it also deletes them from jobStream.
func (c *streamClient) move(jobs []*streamJob, deleting bool) streamStep {
	return func(at *streamCall) {
		bundle, ack := at.b.NewBundle(nil, at.jobs.Shard()), &redisstream.Ack{In: at.in}
		for _, j := range jobs {
			j.acking, ack.IDs = true, append(ack.IDs, j.id)
			bundle.Append(at.done, j.entry(func(*shard.Append) {}))
		}
		var cmd redisstream.Command = ack
		if deleting {
			cmd = &redisstream.Delete{In: at.in, Ack: true, Refs: redisstream.OnlyAcked, Entries: runsOf(jobs)}
		}
		at.b.RedisGroups.Propose(nil, at.jobs, bundle, cmd, func(any, error) {})
		bundle.Commit(func(err error) { at.end(err, func() { c.h.acknowledged(jobs) }) })
	}
}
