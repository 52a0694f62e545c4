package membership

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// The first byte of a message between managers. Values from sayBroker up are reserved for
// brokers.
const (
	sayBroker  = 16
	sayCommand = 1 // an 8-byte request id, a membership command
	sayAnswer  = 2 // the request id, an answer as JSON
	sayOldest  = 3 // a report of a node at feature level 1; see Manager.meetOlder
	sayDrain   = 4 // the receiver must hand over all groups it leads
	sayCall    = 5 // call number, service name, request body; see Calls
	sayReturn  = 6 // call number, service name, reply body
	sayOlder   = 7 // likewise at level 2
	sayReport  = 8 // a report
)

// answer is a command's result.
type answer struct {
	member.Result
	// Code is an index into errorCodes; 0 means success.
	Code int    `json:"code,omitempty"`
	Text string `json:"text,omitempty"`
}

// errorCodes lists the errors that nodes must tell apart, indexed by wire code. 0 is
// success; a code beyond the list is a generic error.
var errorCodes = []error{
	nil, replica.ErrNotLeader, replica.ErrUnknown, member.ErrFounded, member.ErrNotFounded, member.ErrInvitation, member.ErrUnknownNode,
	member.ErrRetired, member.ErrOldFolder, member.ErrStale, member.ErrInvalid, member.ErrTooMany,
}

// isPermanent reports whether err is permanent, so that a retry would not help.
func isPermanent(err error) bool {
	for _, e := range errorCodes[3:] {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

func answerOf(r member.Result, err error) answer {
	a := answer{Result: r}
	if err == nil {
		return a
	}
	a.Code, a.Text = len(errorCodes), err.Error()
	for code, e := range errorCodes {
		if e != nil && errors.Is(err, e) {
			a.Code = code
		}
	}
	return a
}

// remoteError is an error reported by another node.
type remoteError struct {
	text string
	err  error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.err }

func (a *answer) err() error {
	switch {
	case a.Code == 0:
		return nil
	case a.Code > 0 && a.Code < len(errorCodes):
		return &remoteError{a.Text, errorCodes[a.Code]}
	}
	return &remoteError{a.Text, nil}
}

// asks tracks the commands forwarded to another node that await an answer.
type asks struct {
	mu      sync.Mutex
	last    uint64
	waiting map[uint64]*future[answer]
}

// command proposes a command through the metadata group's leader, and retries after
// temporary errors such as a missing leader. Membership commands are safe to log twice.
func (m *Manager) command(ctx context.Context, cmd member.Command) (member.Result, error) {
	ctx, cancel := m.env.WithTimeout(ctx, commandTime)
	defer cancel()
	for {
		r, err := m.try(ctx, cmd)
		if err == nil || isPermanent(err) {
			return r, err
		}
		m.env.sleep(ctx, retryDelay)
		if ctx.Err() != nil {
			return r, fmt.Errorf("proposing a membership change: %w", err)
		}
	}
}

// try makes a single attempt to propose a command.
func (m *Manager) try(ctx context.Context, cmd member.Command) (member.Result, error) {
	ctx, cancel := m.env.WithTimeout(ctx, answerTime)
	defer cancel()
	done := newFuture[answer]()
	leader := m.metadata.Controller()
	switch leader {
	case 0:
		return member.Result{}, replica.NotLeaderError{}
	case m.broker.NodeID():
		m.metadata.ChangeMembers(cmd, func(r member.Result, err error) { done.set(answerOf(r, err)) })
	default:
		id := m.asks.begin(done)
		defer m.asks.end(id)
		if !m.Work(leader, 0, 0, cmd.AppendTo(binary.LittleEndian.AppendUint64([]byte{sayCommand}, id))) {
			return member.Result{}, fmt.Errorf("the leader, node %d, cannot be reached", leader)
		}
	}
	if !m.env.Wait(ctx, done.done) {
		return member.Result{}, fmt.Errorf("%w: node %d has not answered", replica.ErrUnknown, leader)
	}
	return done.value.Result, done.value.err()
}

func (a *asks) begin(done *future[answer]) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last++
	a.waiting[a.last] = done
	return a.last
}

func (a *asks) end(id uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, id)
}

// answered passes a reply to the forwarded command that is waiting for it.
func (a *asks) answered(id uint64, text []byte) error {
	var got answer
	if err := json.Unmarshal(text, &got); err != nil {
		return fmt.Errorf("reading an answer: %w", err)
	}
	a.mu.Lock()
	done := a.waiting[id]
	delete(a.waiting, id)
	a.mu.Unlock()
	if done != nil {
		done.set(got)
	}
	return nil
}

// Linked implements transport.Worker.
func (m *Manager) Linked(node record.NodeID, session uint64) {
	if !m.open.Load() {
		return
	}
	if session == 0 {
		m.reports.forget(node)
	}
	m.greet.Store(true)
	m.broker.Linked(node, session)
}

// Stalled implements transport.Worker.
func (m *Manager) Stalled(node record.NodeID) {
	if m.open.Load() {
		m.broker.Stalled(node)
	}
}

// Received implements transport.Worker.
func (m *Manager) Received(from record.NodeID, _ uint64, body []byte) {
	if !m.open.Load() || len(body) == 0 {
		return
	}
	var err error
	switch kind, rest := body[0], body[1:]; {
	case kind >= sayBroker:
		err = m.broker.Received(from, body)
	case kind == sayReport:
		err = m.takeReport(from, rest)
	case kind == sayOldest || kind == sayOlder:
		m.meetOlder(from)
	case kind == sayCall || kind == sayReturn:
		err = m.o.Calls.received(from, kind, rest)
	case kind == sayDrain:
		m.draining.Store(true)
		m.again()
	case len(rest) < 8:
		err = errShort
	case kind == sayCommand:
		err = m.carryOut(from, rest[:8], rest[8:])
	case kind == sayAnswer:
		err = m.asks.answered(binary.LittleEndian.Uint64(rest), rest[8:])
	}
	if err != nil {
		m.o.Logger.Warn("cannot decode a message from another node", "node", uint64(from), "error", err)
	}
}

var errShort = errors.New("the message is too short")

// carryOut proposes a command forwarded by another node, and replies.
func (m *Manager) carryOut(from record.NodeID, id, command []byte) error {
	cmd, err := member.DecodeCommand(command)
	if err != nil {
		return err
	}
	m.metadata.ChangeMembers(cmd, func(r member.Result, err error) {
		a := answerOf(r, err)
		text, err := json.Marshal(&a)
		if err == nil { // encoding numbers and text cannot fail
			m.Work(from, 0, 0, append(append([]byte{sayAnswer}, id...), text...))
		}
	})
	return nil
}
