package sharegroups

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Request holds a member's acknowledgements and the partitions to fetch from. Pass it to
// Session.Prepare and then Session.Exchange. If no record was acquired, the caller may call
// Wait and then repeat Prepare and Exchange. Finally it must call Release. One goroutine at a
// time uses a Request.
type Request struct {
	// Parts are served in order, until the limits are reached. Each is for a different
	// partition.
	Parts []Part
	// MaxRecords and MaxBytes bound the acquired records. Both may be exceeded to complete a
	// batch, except MaxRecords if Exact is set (KIP-1206).
	MaxRecords, MaxBytes int
	Exact                bool
	// Memory, if above 0, bounds the bytes that are read, whole batches included. It must be
	// at least MaxBytes. Exchange sets Oversize to the size of a batch that it left out for
	// that reason, or to 0.
	Memory, Oversize int

	places []*place
	// awaitsLoads is true during a wait for records from the bucket. Each wait has its own.
	awaitsLoads *atomic.Bool
}

// Part is one partition of a Request.
type Part struct {
	Partition *shard.Partition
	// Acks are applied atomically by the first Exchange, which sets them to nil.
	Acks []lease.Ack
	// Fetch asks for records.
	Fetch bool

	// AckErr says why the acknowledgements were refused: lease.ErrInvalidAcks,
	// lease.ErrNotAcquired, or one of the errors of Err. Nil means that they are committed.
	AckErr error
	// Err says why nothing can be acquired: lease.ErrUnknownShare, lease.ErrTooManyShares,
	// ErrUnknownPartition, and the errors of reading and of appending.
	Err error
	// Acquired are the records that are now locked for the member. If there are any,
	// Records has their batches, which may hold other records too.
	Acquired []lease.Acquired
	Records  *shard.Result

	handle *handle
	// cold is the store.ErrCold that kept the latest Exchange from acquiring records, or nil.
	cold error
}

// Release ends a wait and frees the memory of the records. It may be called repeatedly, and
// while an Exchange is being committed.
func (r *Request) Release() {
	r.endWait()
	for i := range r.Parts {
		r.Parts[i].releaseRecords()
	}
}

// results pools read buffers, since few of a request's many parts read anything.
var results = sync.Pool{New: func() any { return new(shard.Result) }}

func (p *Part) releaseRecords() {
	if p.Records != nil {
		p.Records.Release()
		results.Put(p.Records)
		p.Records = nil
	}
}

// step is an Exchange's command for one part.
type step struct {
	part *Part
	lease.Exchange
}

// plan reads and reserves records, and returns the commands of the request.
func (r *Request) plan(member string, config dynamic.GroupConfig) (steps []step) {
	left := quota{records: int64(min(r.MaxRecords, lease.MaxAcquired)), bytes: r.MaxBytes, exact: r.Exact, memory: r.Memory}
	r.Oversize = 0
	for i := range r.Parts {
		p := &r.Parts[i]
		p.releaseRecords()
		cmd := lease.Exchange{Member: member, Acks: p.takeAcks()}
		p.Acquired, p.cold = nil, nil
		if p.Err != nil || left.records <= 0 && len(cmd.Acks) == 0 {
			continue
		}
		p.Err = p.plan(&cmd, rulesOf(config, atomicptr.Load(&p.handle.queue).Settings), &left)
		if p.Records != nil && r.Oversize == 0 {
			r.Oversize = p.Records.Oversize
		}
		if len(cmd.Acks)+len(cmd.Skip)+len(cmd.Take) > 0 || cmd.Settings != nil {
			steps = append(steps, step{p, cmd})
		}
	}
	return steps
}

// takeAcks removes and returns the part's acknowledgements. If they are refused it sets AckErr
// instead.
func (p *Part) takeAcks() []lease.Ack {
	acks := p.Acks
	p.Acks = nil
	switch {
	case len(acks) == 0:
	case errors.Is(p.Err, lease.ErrUnknownShare):
		p.AckErr = lease.ErrNotAcquired
	case p.Err != nil:
		p.AckErr = p.Err
	default:
		p.AckErr = lease.CheckAcks(acks)
	}
	if p.AckErr != nil {
		return nil
	}
	return acks
}

// quota is the amount that a request may still acquire.
type quota struct {
	records int64
	bytes   int
	memory  int // 0: no bound
	exact   bool
}

// plan completes the part's command, and subtracts the acquired records from the quota.
func (p *Part) plan(cmd *lease.Exchange, rules rules, left *quota) error {
	h := p.handle
	r := reading{part: h.part, committed: rules.committed, most: lease.MaxAcquired, maxBytes: left.bytes, memory: left.memory}
	// Released records are delivered before new ones, so a request that releases records
	// acquires none until the release is applied.
	if p.Fetch && left.records > 0 && !slices.ContainsFunc(cmd.Acks, func(a lease.Ack) bool { return a.Type == lease.AckRelease }) {
		r.want = left.records
		h.reading.Lock()
		defer h.reading.Unlock()
	}
	chosen, err := h.begin(cmd, rules, &r)
	if len(chosen) == 0 {
		return err
	}
	p.Records = results.Get().(*shard.Result)
	p.Records.Reader = h.reader
	r.dst = p.Records
	if left.exact {
		r.most = r.want
	}
	switch err := r.fill(cmd, chosen); {
	case errors.Is(err, topic.ErrOffsetOutOfRange): // retention has overtaken the read
		return nil
	case errors.Is(err, store.ErrCold):
		p.cold = err
		return nil
	case err != nil:
		return err
	}
	left.records -= count(cmd.Take)
	if left.memory > 0 {
		left.memory = max(left.memory-r.dst.Size, 1)
	}
	left.bytes -= r.dst.Size
	if left.bytes <= 0 {
		left.records = 0
	}
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.reserve(cmd)
	return nil
}

// begin fills in the command's share and its current settings, and chooses the records to read.
// It lowers r.want to the number of available locks.
func (h *handle) begin(cmd *lease.Exchange, rules rules, r *reading) ([]lease.Range, error) {
	cmd.Share, cmd.LockMs = h.id, rules.lockMs
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if h.share == nil {
		return nil, replica.ErrNotLeader
	}
	h.rules = rules
	if h.share.Settings() != rules.ShareSettings {
		cmd.Settings = new(rules.ShareSettings)
	}
	room := h.room()
	if h.waiting.empty() { // otherwise the freed locks go to the waiting members
		room += h.share.Unlocks(cmd.Member, cmd.Acks)
	}
	r.want, r.limit = min(r.want, room), rules.limit(h.part)
	if r.want <= 0 {
		return nil, nil
	}
	return h.choose(r.want, r.limit), nil
}

// finish stores the command's result in its part.
func (s *step) finish(result any, err error) {
	p := s.part
	if len(s.Take)+len(s.Skip) > 0 {
		p.handle.unreserve(&s.Exchange)
	}
	r, _ := result.(lease.ShareResult)
	p.Acquired = r.Acquired
	if err != nil {
		p.Err, r.AckErr = err, err
	}
	if len(s.Acks) > 0 {
		p.AckErr = r.AckErr
	}
}
