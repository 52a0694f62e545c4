package load

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Produce is a load of Produce requests with acks=all and one batch each. Connection i writes
// to partition i modulo Partitions. With Spread, it starts there and cycles through all
// partitions.
type Produce struct {
	Addr        string
	Security    Security
	Topic       string
	Partitions  int
	Connections int
	InFlight    int   // requests in flight per connection, at least 1; closed loop only
	Records     int   // per batch
	Size        int   // bytes of value per record
	Codec       Codec // compression of the batch
	Spread      bool
	Warmup      time.Duration // not counted
	Duration    time.Duration // counted
	// Requests, if positive, is the number of requests that each connection sends. All of them
	// are measured, and Warmup and Duration are ignored.
	Requests int
	// Rate, if positive, makes the load an open loop with that many requests per second and
	// connection. Requests are sent on schedule, and latency runs from the scheduled time (no
	// coordinated omission). InFlight is ignored.
	Rate float64
	// Stamp writes a batch's scheduled send time, in Unix nanoseconds, into its first value,
	// where Flow reads it. It requires uncompressed values of 64 to 8191 bytes.
	Stamp bool
	// Leaders holds the address of each partition's leader in a cluster, and replaces Addr. It
	// cannot be combined with Spread.
	Leaders []string
	// FirstPartition is the partition of connection 0. It cannot be combined with Spread.
	FirstPartition int
}

// Result is the outcome of a load's measured time.
type Result struct {
	Requests int64   `json:"requests"`
	Records  int64   `json:"records"`
	Bytes    int64   `json:"bytes"` // bytes of record values
	Seconds  float64 `json:"seconds"`
	Latency  Latency `json:"latency"`
	// PeakResident, in bytes, is set by a load that reports the server's highest memory instead of that at the end.
	PeakResident int64 `json:"-"`
	// Nodes is set by a load that measures each node of a cluster.
	Nodes []NodeCost `json:"nodes,omitempty"`
}

// NodeCost is what one node has spent in the measured time.
type NodeCost struct {
	CPUSeconds   float64 `json:"cpu_seconds"`
	BytesWritten int64   `json:"bytes_written"`
}

// PerSecond returns records per second.
func (r Result) PerSecond() float64 { return float64(r.Records) / r.Seconds }

// MegabytesPerSecond returns 10^6 bytes of values per second.
func (r Result) MegabytesPerSecond() float64 { return float64(r.Bytes) / r.Seconds / 1e6 }

// Run runs the load. onCount and onEnd run at the start and the end of the measured time, while
// the server is under load. Connecting and logging in are not measured.
func (p Produce) Run(ctx context.Context, onCount, onEnd func()) (Result, error) {
	conns, err := p.connect(ctx)
	if err != nil {
		return Result{}, err
	}
	return p.drive(ctx, conns, onCount, onEnd)
}

// connect opens all connections. A timed load on a cluster also waits for one acknowledged write on
// each: Kafka's followers can take a second to start fetching a new partition, which is half of a round.
func (p Produce) connect(ctx context.Context) ([]*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conns, errs := make([]*conn, p.Connections), make([]error, p.Connections)
	var wg sync.WaitGroup
	for i := range conns {
		wg.Go(func() {
			conns[i], errs[i] = p.Security.dial(p.leaderOf(i))
			if errs[i] != nil || p.Leaders == nil || p.Requests > 0 {
				return
			}
			stop := context.AfterFunc(ctx, func() { _ = conns[i].Close() })
			defer stop()
			first := producer{load: p, id: i, end: time.Now().Add(onceLimit), latency: NewHistogram()}
			first.load.Requests = 1
			errs[i] = first.alternate(conns[i])
		})
	}
	wg.Wait()
	failed := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	if failed < 0 {
		return conns, nil
	}
	for _, c := range conns {
		if c != nil {
			_ = c.Close()
		}
	}
	return nil, fmt.Errorf("connection %d: %w", failed, errs[failed])
}

// drive runs the load on open connections, and closes them.
func (p Produce) drive(ctx context.Context, conns []*conn, onCount, onEnd func()) (Result, error) {
	if p.Requests > 0 {
		p.Warmup, p.Duration = 0, onceLimit
	}
	begin := time.Now().Add(p.Warmup)
	end := begin.Add(p.Duration)
	ctx, cancel := context.WithDeadline(ctx, end.Add(30*time.Second))
	defer cancel()
	finish := timed(p.Requests > 0, p.Warmup, p.Duration, onCount, onEnd)

	workers := make([]producer, p.Connections)
	errs := make([]error, p.Connections)
	var wg sync.WaitGroup
	for i := range workers {
		w := &workers[i]
		*w = producer{load: p, id: i, begin: begin, end: end, latency: NewHistogram()}
		wg.Go(func() { errs[i] = w.run(ctx, conns[i]) })
	}
	wg.Wait()
	seconds := finish()
	total := NewHistogram()
	var n int64
	for i := range workers {
		if errs[i] != nil {
			return Result{}, fmt.Errorf("connection %d: %w", i, errs[i])
		}
		total.Merge(workers[i].latency)
		n += workers[i].counted
	}
	records := n * int64(p.Records)
	return Result{
		Requests: n, Records: records, Bytes: records * int64(p.Size),
		Seconds: seconds, Latency: Summarize(total),
	}, nil
}

// onceLimit is the time limit of a load with a fixed amount of work.
const onceLimit = 5 * time.Minute

// timed schedules onCount after warmup, and onEnd after a further duration. If the argument all
// is true, the whole run is measured: onCount runs immediately, and onEnd runs when the
// returned function is called. Call that function when the work is done; it returns the
// measured seconds.
func timed(all bool, warmup, duration time.Duration, onCount, onEnd func()) (finish func() float64) {
	if all {
		onCount()
		began := time.Now()
		return func() float64 {
			defer onEnd()
			return time.Since(began).Seconds()
		}
	}
	time.AfterFunc(warmup, onCount)
	ended := make(chan struct{})
	time.AfterFunc(warmup+duration, func() { onEnd(); close(ended) })
	return func() float64 {
		<-ended
		return duration.Seconds()
	}
}

// producer is one connection of a Produce load.
type producer struct {
	load       Produce
	id         int
	begin, end time.Time
	latency    *hdr.Histogram
	counted    int64
}

func (w *producer) run(ctx context.Context, c *conn) error {
	defer func() { _ = c.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	if w.load.InFlight == 1 && w.load.Rate == 0 {
		return w.alternate(c)
	}
	window := w.load.InFlight
	if w.load.Rate > 0 {
		window = 1 << 16
	}
	sent := make(chan time.Time, window)
	slots := make(chan struct{}, window)
	failed := make(chan error, 1)
	go func() {
		failed <- w.send(c, sent, slots)
		close(sent)
	}()
	if err := w.receive(c, sent, slots); err != nil {
		return err
	}
	return <-failed
}

// alternate sends a request and reads its response, in a loop. One request in flight needs no
// second goroutine, which keeps the generator cheap.
func (w *producer) alternate(c *conn) error {
	r, err := w.request()
	if err != nil {
		return err
	}
	for i := uint32(0); w.load.Requests == 0 || i < uint32(w.load.Requests); i++ {
		now := time.Now()
		if now.After(w.end) {
			return nil
		}
		if _, err := c.Write(r.next(w, i, now)); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		if err := w.answer(c, now); err != nil {
			return err
		}
	}
	return nil
}

// send writes requests until the end of the load.
func (w *producer) send(c *conn, sent chan<- time.Time, slots chan<- struct{}) error {
	r, err := w.request()
	if err != nil {
		return err
	}
	var gap time.Duration
	var pace *alarm
	next := time.Now()
	if w.load.Rate > 0 {
		if pace, err = newAlarm(); err != nil {
			return err
		}
		defer pace.close()
		gap = time.Duration(float64(time.Second) / w.load.Rate)
		// Stagger the connections' first requests over one send interval, so that they do not
		// all send at the same moment.
		next = next.Add(gap * time.Duration(w.id) / time.Duration(w.load.Connections))
	}
	for i := uint32(0); w.load.Requests == 0 || i < uint32(w.load.Requests); i++ {
		if gap > 0 {
			next = next.Add(gap)
			if err := pace.sleepUntil(next); err != nil {
				return err
			}
		}
		now := time.Now()
		if now.After(w.end) {
			return nil
		}
		if gap > 0 {
			now = next
		}
		slots <- struct{}{}
		if gap == 0 {
			now = time.Now()
		}
		sent <- now
		if _, err := c.Write(r.next(w, i, now)); err != nil {
			return fmt.Errorf("send: %w", err)
		}
	}
	return nil
}

// receive reads an answer for each request sent.
func (w *producer) receive(c *conn, sent <-chan time.Time, slots <-chan struct{}) error {
	for t := range sent {
		if err := w.answer(c, t); err != nil {
			return err
		}
		<-slots
	}
	return nil
}

// answer reads the answer to a request sent at t.
func (w *producer) answer(c *conn, t time.Time) error {
	b, err := c.frame()
	if err != nil {
		return err
	}
	// correlation id, array length, topic, array length, partition
	at := 4 + 4 + 2 + len(w.load.Topic) + 4 + 4
	if len(b) < at+2 {
		return fmt.Errorf("answer of %d bytes is too short", len(b))
	}
	if code := int16(binary.BigEndian.Uint16(b[at:])); code != 0 {
		return fmt.Errorf("produce refused with error code %d", code)
	}
	now := time.Now()
	if now.After(w.begin) && now.Before(w.end) {
		Record(w.latency, now.Sub(t))
		w.counted++
	}
	return nil
}

// request is a reusable frame, with slices of the parts that change between sends.
type request struct{ frame, partition, batch []byte }

// next returns the frame of request number i. The argument now is the request's scheduled send
// time.
func (r *request) next(w *producer, i uint32, now time.Time) []byte {
	binary.BigEndian.PutUint32(r.frame[8:], i)
	if w.load.Spread {
		binary.BigEndian.PutUint32(r.partition, (uint32(w.id)+i)%uint32(w.load.Partitions))
	}
	if w.load.Stamp {
		binary.BigEndian.PutUint64(r.batch[stampAt:], uint64(now.UnixNano()))
		seal(r.batch)
	}
	return r.frame
}

// request encodes the frame. The batch is at its end, preceded by the partition number and the
// batch length.
func (w *producer) request() (r request, err error) {
	rng := rand.NewChaCha8([32]byte{byte(w.id), byte(w.id >> 8)})
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition = int32((w.load.FirstPartition + w.id) % w.load.Partitions)
	if p.Records, err = batch(w.load.Records, w.load.Size, w.load.Codec, rng); err != nil {
		return request{}, err
	}
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = w.load.Topic, append(t.Partitions, p)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 30_000
	req.Topics = append(req.Topics, t)
	r.frame = encode(req, produceVersion)
	at := len(r.frame) - len(p.Records)
	r.partition, r.batch = r.frame[at-8:], r.frame[at:]
	return r, nil
}
