package sim

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// streamHistory records the answers that the stream clients received.
type streamHistory struct {
	w     *world
	setUp int // setup steps completed
	jobs  []*streamJob
	byID  map[record.EntryID]*streamJob
	last  record.EntryID // the highest entry id that a client has seen
	// h.now is a logical clock that orders requests and responses.
	now int
	// h.done is how many jobs an audit has found in the stream doneStream.
	done int64
}

// streamJob is an entry of the stream.
type streamJob struct {
	number int
	// j.after is the highest entry id that was known when the job was first sent. j.id is the
	// job's own entry id.
	after, id record.EntryID
	counts    []int64 // delivery counts that consumers have seen
	acking    bool    // an acknowledgement was sent
	// The logical times at which a consumer first got the job, and at which its acknowledgement
	// was confirmed.
	delivered, acked int
}

// setUpSteps is how many commands prepare the streams.
const setUpSteps = 3

func (h *streamHistory) ready() bool    { return h.setUp == setUpSteps }
func (h *streamHistory) complete() bool { return h.ready() && h.done == int64(len(h.jobs)) }

func (h *streamHistory) moment() int {
	h.now++
	return h.now
}

func (h *streamHistory) newJob() *streamJob {
	j := &streamJob{number: len(h.jobs), after: h.last}
	h.jobs = append(h.jobs, j)
	return j
}

// added records a job's entry id, as seen by its producer or a reader.
func (h *streamHistory) added(j *streamJob, id record.EntryID) {
	switch other := h.byID[id]; {
	case id.Compare(j.after) <= 0:
		h.w.fail("job %d has the id %v, although %v was given before it was sent", j.number, id, j.after)
	case j.id != record.EntryID{} && j.id != id:
		h.w.fail("job %d is in the stream as %v and as %v", j.number, j.id, id)
	case other != nil && other != j:
		h.w.fail("jobs %d and %d have the id %v", other.number, j.number, id)
	}
	j.id, h.byID[id] = id, j
	if id.Compare(h.last) > 0 {
		h.last = id
	}
}

// delivered records the nth delivery of a job. The parameter asked is the logical time of the
// request.
func (h *streamHistory) delivered(j *streamJob, n int64, asked int) {
	switch {
	case slices.Contains(j.counts, n):
		h.w.fail("delivery %d of job %d has happened twice", n, j.number)
	case j.acked > 0 && j.acked < asked:
		h.w.fail("job %d is claimed after it was acknowledged", j.number)
	case n > 1:
		h.w.cover.Reclaimed++
	}
	j.counts, j.delivered = append(j.counts, n), cmp.Or(j.delivered, h.moment())
}

func (h *streamHistory) acknowledged(jobs []*streamJob) {
	for _, j := range jobs {
		j.acked = cmp.Or(j.acked, h.moment())
		h.w.cover.Jobs++
	}
}

// audit checks a node's state, after a read barrier, against the observations that clients had
// made before the audit started.
func (h *streamHistory) audit() streamStep {
	asked, last := h.moment(), h.last
	return func(at *streamCall) {
		at.b.ReadBarrier(at.jobs.Shard(), func(err error) {
			if err != nil {
				at.end(err, nil)
				return
			}
			all := redisgroups.Selection{Group: new(jobGroup), MaxEntries: redisstream.MaxPendingEntries, MaxTotal: redisstream.MaxPendingEntries}
			at.b.RedisGroups.Inspect(at.jobs, all, func(info *redisgroups.StreamInfo, err error) { // on the shard's loop
				if err == nil && at.jobs.Replica() != nil { // verify compares the reply with the replica
					h.verify(at, info, asked, last)
				}
				at.end(err, func() {})
			})
		})
	}
}

func (h *streamHistory) verify(at *streamCall, info *redisgroups.StreamInfo, asked int, last record.EntryID) {
	if len(info.Groups) == 0 || info.LastID.Compare(last) < 0 {
		h.w.fail("the stream ends at %v after %v was acknowledged, or has lost its group", info.LastID, last)
		return
	}
	g, holes, pending := &info.Groups[0], at.jobs.Replica().State().Holes(), map[*streamJob]bool{}
	for _, l := range g.Entries {
		j := h.byID[l.ID]
		pending[j] = true
		if j.acked > 0 && j.acked < asked || l.Offset < info.Start || l.Offset >= info.End || holes.Has(l.Offset) {
			h.w.fail("job %d is pending, and was acknowledged or is gone from the stream", j.number)
		}
	}
	for _, j := range h.jobs {
		if j.delivered > 0 && j.delivered < asked && !j.acking && !pending[j] {
			h.w.fail("job %d was delivered, never acknowledged, and is not pending", j.number)
		}
	}
	acked, moved := int64(g.Position.Next)-int64(g.Pending), int64(at.done.Replica().HighWatermark())
	if acked != moved {
		h.w.fail("%d jobs are acknowledged and %d are in the second stream", acked, moved)
	}
	h.done = max(h.done, moved)
}
