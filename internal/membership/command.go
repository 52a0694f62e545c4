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

// The first byte of what managers say to each other, and from where on it is that of
// brokers.
const (
	sayBroker  = 16
	sayCommand = 1 // 8 bytes that the answer repeats, a command about members
	sayAnswer  = 2 // the 8 bytes, an answer as JSON
	sayReport  = 3 // a report as JSON
	sayDrain   = 4 // the node that hears it is to lead nothing
	sayCall    = 5 // a number, a service, its message; see Calls
	sayReturn  = 6 // the same with the answer
)

// answer is what became of a command.
type answer struct {
	member.Result
	// Code names the error, see errorCodes; 0: there is none.
	Code int    `json:"code,omitempty"`
	Text string `json:"text,omitempty"`
}

// errorCodes are the errors that a node must tell apart, by their numbers between
// nodes, from 1 on. 0 is success; any other number stands for an error of no kind.
var errorCodes = []error{
	nil, replica.ErrNotLeader, replica.ErrUnknown, member.ErrFounded, member.ErrNotFounded, member.ErrInvitation, member.ErrUnknownNode,
	member.ErrRetired, member.ErrOldFolder, member.ErrStale, member.ErrInvalid, member.ErrTooMany,
}

// lasting are those that another try does not change.
func lasting(err error) bool {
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

// told is an error that another node has told of.
type told struct {
	text string
	err  error
}

func (e *told) Error() string { return e.text }
func (e *told) Unwrap() error { return e.err }

func (a *answer) err() error {
	switch {
	case a.Code == 0:
		return nil
	case a.Code > 0 && a.Code < len(errorCodes):
		return &told{a.Text, errorCodes[a.Code]}
	}
	return &told{a.Text, nil}
}

// asks are the commands that another node was asked to have logged.
type asks struct {
	mu      sync.Mutex
	last    uint64
	waiting map[uint64]chan answer
}

// command has a command logged, wherever the metadata group is led, and tries again
// while nobody leads. Commands about members bear being logged twice.
func (m *Manager) command(ctx context.Context, cmd member.Command) (member.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	for {
		r, err := m.try(ctx, cmd)
		if err == nil || lasting(err) {
			return r, err
		}
		if wait(ctx, retryDelay); ctx.Err() != nil {
			return r, fmt.Errorf("telling the cluster: %w", err)
		}
	}
}

// try is one try of command.
func (m *Manager) try(ctx context.Context, cmd member.Command) (member.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	done := make(chan answer, 1)
	leader := m.broker.Controller()
	switch leader {
	case 0:
		return member.Result{}, replica.NotLeaderError{}
	case m.broker.NodeID():
		m.broker.ChangeMembers(cmd, func(r member.Result, err error) { done <- answerOf(r, err) })
	default:
		id := m.asks.begin(done)
		defer m.asks.end(id)
		if !m.Work(leader, 0, 0, cmd.AppendTo(binary.LittleEndian.AppendUint64([]byte{sayCommand}, id))) {
			return member.Result{}, fmt.Errorf("node %d, which leads, cannot be reached", leader)
		}
	}
	select {
	case a := <-done:
		return a.Result, a.err()
	case <-ctx.Done():
		return member.Result{}, fmt.Errorf("%w: node %d has not answered", replica.ErrUnknown, leader)
	}
}

func (a *asks) begin(done chan answer) uint64 {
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

// answered takes an answer.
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
		done <- got // there is room for it
	}
	return nil
}

// Linked implements cluster.Worker.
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

// Received implements cluster.Worker.
func (m *Manager) Received(from record.NodeID, _ uint64, body []byte) {
	if !m.open.Load() {
		return
	}
	var err error
	switch kind, rest := body[0], body[1:]; {
	case kind >= sayBroker:
		err = m.broker.Received(from, body)
	case kind == sayReport:
		err = m.reports.take(from, rest)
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
		m.o.Logger.Warn("a node says what cannot be understood", "node", uint64(from), "error", err)
	}
}

var errShort = errors.New("the message is too short")

// carryOut has the command of another node logged.
func (m *Manager) carryOut(from record.NodeID, id, command []byte) error {
	cmd, err := member.DecodeCommand(command)
	if err != nil {
		return err
	}
	m.broker.ChangeMembers(cmd, func(r member.Result, err error) {
		a := answerOf(r, err)
		text, err := json.Marshal(&a)
		if err == nil { // numbers and text
			m.Work(from, 0, 0, append(append([]byte{sayAnswer}, id...), text...))
		}
	})
	return nil
}
