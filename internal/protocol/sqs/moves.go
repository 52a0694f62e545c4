package sqs

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// Message move tasks redrive dead letters. A task is stored twice: in the Config of the
// dead-letter queue that it empties, and in that queue's broker settings, from which the broker
// executes it.

// The statuses of a move task, as Amazon names them.
const (
	moveRunning   = "RUNNING"
	moveCompleted = "COMPLETED"
	moveCancelled = "CANCELLED"
	moveFailed    = "FAILED"
)

// taskHandle names a move.
type taskHandle struct {
	TaskID    string `json:"taskId"`
	SourceArn string `json:"sourceArn"`
}

func handleOf(m *Move, source string) string {
	b, _ := json.Marshal(taskHandle{strconv.FormatInt(m.ID, 10), source}) // cannot fail: only strings
	return base64.StdEncoding.EncodeToString(b)
}

// source finds the queue whose messages are moved, and checks that the caller may consume it.
func (r *request) source(text string) error {
	if text == "" {
		return missing("SourceArn")
	}
	if tenant, name, ok := parseARN(text); ok { // authorize first, so as not to reveal whether the queue exists
		r.tenant = tenant
		if err := r.allowed(access.Consume, name); err != nil {
			return err
		}
	}
	q, err := r.byARN(text)
	if err != nil {
		return err
	}
	if q == nil {
		return errNoResource.Say("The resource that you specified for the SourceArn parameter doesn't exist.")
	}
	r.queue, r.tenant = q, q.Tenant()
	return nil
}

func (r *request) startMove(in *startMoveInput) (*startMoveOutput, error) {
	if err := r.source(in.SourceArn); err != nil {
		return nil, err
	}
	if in.PerSecond != nil && (*in.PerSecond < 1 || *in.PerSecond > maxMoveRate) {
		return nil, invalid("MaxNumberOfMessagesPerSecond", *in.PerSecond, "Must be between 1 and 500, if provided.")
	}
	sources := r.sources()
	if len(sources) == 0 {
		return nil, errValue.Say("Source queue must be configured as a Dead Letter Queue.")
	}
	counts, err := r.queue.Counts()
	if err != nil {
		return nil, ofBroker(err)
	}
	m := Move{ID: r.now(), Destination: in.DestinationArn, Started: r.now(), ToMove: counts.Visible}
	if in.PerSecond != nil {
		m.Rate = *in.PerSecond
	}
	if err := r.destination(&m, sources); err != nil {
		return nil, err
	}
	r.settleMove()
	err = r.queue.Change(r.Call, func(c *Config) error {
		if c.moving() != nil {
			return errValue.Say("There is already a task running. Only one active task is allowed for a source queue arn at a given time.")
		}
		end, err := r.queue.End()
		if err != nil {
			return err
		}
		m.Below, m.Before = end, r.queue.Progress().Left
		c.Moves = append([]Move{m}, c.Moves[:min(len(c.Moves), maxMoves-1)]...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &startMoveOutput{handleOf(&m, in.SourceArn)}, nil
}

// destination resolves a move task's target queue. If the task names none, messages return to
// their source queue; if there are several source queues, each message records which one it
// came from.
func (r *request) destination(m *Move, sources []Queue) error {
	if m.Destination == "" {
		if len(sources) == 1 {
			m.To = sources[0].Name()
		}
		for _, q := range sources {
			if err := r.allowed(access.Produce, q.Name()); err != nil {
				return err
			}
		}
		return nil
	}
	to, err := r.byARN(m.Destination)
	if err != nil {
		return err
	}
	if to == nil || to.Tenant() != r.tenant {
		return errNoResource.Say("The resource that you specified for the DestinationArn parameter doesn't exist.")
	}
	m.To = to.Name()
	return r.allowed(access.Produce, to.Name())
}

// sources returns the queues that use the request's queue as their dead-letter queue.
func (r *request) sources() (all []Queue) {
	for q := range r.engine.Queues(r.tenant) {
		if r.hasSource(q) {
			all = append(all, q)
		}
	}
	return all
}

func (r *request) hasSource(q Queue) bool {
	p := q.Config().Redrive()
	if p == nil {
		return false
	}
	tenant, name, ok := parseARN(p.Target)
	return ok && tenant == r.tenant && name == r.queue.Name()
}

// settleMove stores the final status of the last move, if it has ended. This happens lazily,
// when a request needs it.
func (r *request) settleMove() {
	m := r.queue.Config().moving()
	if m == nil {
		return
	}
	p := r.queue.Progress()
	if p.Running {
		return
	}
	id, moved := m.ID, p.Left-m.Before
	_ = r.queue.Change(r.Call, func(c *Config) error { // on failure the next request retries
		if m := c.moving(); m != nil && m.ID == id {
			m.Ended, m.Moved = moveCompleted, moved
			if p.Lost {
				m.Ended, m.Failed = moveFailed, errNoQueue.Code
			}
		}
		return nil
	})
}

func (r *request) listMoves(in *listMovesInput) (*listMovesOutput, error) {
	if err := r.source(in.SourceArn); err != nil {
		return nil, err
	}
	most := int64(1)
	if in.MaxResults != nil {
		most = *in.MaxResults
		if most < 1 || most > maxMoves {
			return nil, invalid("MaxResults", most, "Must be between 1 and 10, if provided.")
		}
	}
	r.settleMove()
	out := new(listMovesOutput)
	for _, m := range r.queue.Config().Moves {
		if int64(len(out.Results)) == most {
			break
		}
		t := moveTask{
			Status:         m.Ended,
			SourceArn:      in.SourceArn,
			DestinationArn: m.Destination,
			Moved:          m.Moved,
			ToMove:         &m.ToMove,
			Started:        m.Started,
			FailureReason:  m.Failed,
		}
		if m.Rate > 0 {
			t.PerSecond = &m.Rate
		}
		if m.Ended == "" {
			t.Status, t.TaskHandle = moveRunning, handleOf(&m, in.SourceArn)
			t.Moved = r.queue.Progress().Left - m.Before
		}
		out.Results = append(out.Results, t)
	}
	return out, nil
}

func (r *request) cancelMove(in *cancelMoveInput) (*cancelMoveOutput, error) {
	if in.TaskHandle == "" {
		return nil, missing("TaskHandle")
	}
	var h taskHandle
	text, err := base64.StdEncoding.DecodeString(in.TaskHandle)
	if err != nil || json.Unmarshal(text, &h) != nil || h.SourceArn == "" {
		return nil, errValue.Say("Value for parameter TaskHandle is invalid.")
	}
	if err := r.source(h.SourceArn); err != nil {
		return nil, err
	}
	id, _ := strconv.ParseInt(h.TaskID, 10, 64)
	if !slices.ContainsFunc(r.queue.Config().Moves, func(m Move) bool { return m.ID == id }) {
		return nil, errNoResource.Say("Task does not exist.")
	}
	r.settleMove()
	out := new(cancelMoveOutput)
	return out, r.queue.Change(r.Call, func(c *Config) error {
		m := c.moving()
		if m == nil || m.ID != id {
			return errUnsupported.Say("Only active tasks can be cancelled.")
		}
		out.Moved = r.queue.Progress().Left - m.Before
		m.Ended, m.Moved = moveCancelled, out.Moved
		return nil
	})
}
