package backup

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
)

// Causes travel between groups in both directions, and also through clients, so neither clocks
// nor an order of reading give a consistent cut. Instead the metadata group's leader asks the
// leader of every group three things, and starts each phase when all have answered the one before:
//
//	pause     hold back proposals, and say where the log ends
//	unpause   confirm that it still ends there, and that this entry is committed
//	upload    say which objects hold the log up to there
//
// The first two phases run on the goroutines that deliver the messages. They never wait for a
// worker, which may be waiting for the bucket or the disk.

// phase is the first byte of a message.
type phase uint8

const (
	phasePause phase = iota + 1
	phaseUnpause
	phaseUpload
)

var errCut = errors.New("the cut has failed")

// message is a request about one group, or the reply to it.
type message struct {
	phase phase
	reply bool
	// from is the node that takes the cut, and cut is CutID.Random.
	from            record.NodeID
	cut, generation uint64
	pause           time.Duration
	// refusal is empty unless a reply reports a failure.
	refusal string
	state.Position
}

func (m *message) encode() []byte {
	dst := codec.AppendUvarint(codec.AppendBool([]byte{byte(m.phase)}, m.reply), m.from)
	dst = codec.AppendVarint(codec.AppendUvarint(codec.AppendUvarint(dst, m.cut), m.generation), m.pause)
	return state.AppendPositions(codec.AppendBytes(dst, m.refusal), []state.Position{m.Position})
}

// Received handles a message from Options.Send of another node. It does not block. An error means
// that the message is malformed.
func (b *Backup) Received(body []byte) error {
	r := codec.NewReader(body)
	m := &message{
		phase: phase(r.Byte()), reply: r.Bool(), from: record.NodeID(r.Uvarint(math.MaxUint64)), cut: readUnsigned(&r),
		generation: readUnsigned(&r), pause: time.Duration(r.Varint(0, int64(maxPause))), refusal: r.String(maxReason),
	}
	if positions := state.ReadPositions(&r); len(positions) == 1 {
		m.Position = positions[0]
	} else {
		r.Fail("it does not name one group")
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("a message about the backup: %w", err)
	}
	b.handle(m)
	return nil
}

// send delivers a message, which the caller must not use afterwards. b.mu must not be held.
func (b *Backup) send(to record.NodeID, m *message) {
	if to == b.o.Broker.NodeID() {
		b.handle(m)
	} else {
		b.o.Send(to, m.encode())
	}
}

func (b *Backup) reply(m *message, err error) {
	m.reply = true
	if err != nil {
		text := err.Error()
		m.refusal = text[:min(len(text), maxReason)]
	}
	b.send(m.from, m)
}

func (b *Backup) handle(m *message) {
	switch group := b.o.Host.Group(m.Group); {
	case m.reply:
		b.answered(m)
	case m.phase == phaseUpload:
		b.uploader.later(func() {
			if s := b.stream(m.Group); s != nil { // otherwise the request is repeated
				s.wanted = m
			}
		})
	case group == nil: // the replica has moved away
		b.reply(m, replica.ErrNotLeader)
	case m.phase == phasePause:
		group.Pause(m.pause, func(end replica.LogEnd, err error) {
			m.Term, m.Index = end.Term, end.Index
			b.reply(m, err)
		})
	case m.phase == phaseUnpause:
		group.Unpause(replica.LogEnd{Term: m.Term, Index: m.Index}, func(err error) { b.reply(m, err) })
	}
}

// attempt is a cut in progress. Backup.mu guards it.
type attempt struct {
	cut        state.Cut
	generation uint64
	pause      time.Duration
	// leaders and waiting are parallel to cut.Positions. The leaders are those at the start.
	leaders []record.NodeID
	waiting []bool
	phase   phase
	// since is when the phase began, and asked when its requests were last sent, on the monotonic
	// clock.
	since, asked time.Duration
	// err is the first refusal. The attempt has ended once done is set.
	err  error
	done bool
}

// startCut starts an attempt.
func (b *Backup) startCut(t *target, pause time.Duration) error {
	random, err := newID(b.o.Rand)
	if err != nil {
		return err
	}
	a := &attempt{cut: state.Cut{CutID: state.CutID{Sequence: t.Sequence + 1, Random: random}}, generation: t.Generation, pause: pause}
	for _, g := range b.groups() {
		leader := b.leaderOf(g)
		if leader == 0 {
			return fmt.Errorf("%w: group %d has no leader", errCut, g)
		}
		a.cut.Positions, a.leaders = append(a.cut.Positions, state.Position{Group: g}), append(a.leaders, leader)
	}
	b.mu.Lock()
	b.attempt = a
	send := b.enter(a, phasePause)
	b.mu.Unlock()
	send()
	return nil
}

// enter starts a phase. b.mu is held, and the caller calls the result after releasing it.
func (b *Backup) enter(a *attempt, p phase) (send func()) {
	a.phase, a.since, a.waiting = p, b.o.Clock.Mono(), slices.Repeat([]bool{true}, len(a.leaders))
	return b.ask(a)
}

// ask prepares the requests that are unanswered; see enter. Any leader can upload committed
// entries, so uploads are requested from the present leaders.
func (b *Backup) ask(a *attempt) (send func()) {
	a.asked = b.o.Clock.Mono()
	var requests []*message
	var to []record.NodeID
	for i, leader := range a.leaders {
		if a.phase == phaseUpload {
			leader = b.leaderOf(a.cut.Positions[i].Group)
		}
		if a.waiting[i] && leader != 0 {
			to = append(to, leader)
			requests = append(requests, &message{
				phase: a.phase, from: b.o.Broker.NodeID(), cut: a.cut.Random, generation: a.generation, pause: a.pause, Position: a.cut.Positions[i],
			})
		}
	}
	return func() {
		for i, m := range requests {
			b.send(to[i], m)
		}
	}
}

// answered records a reply, and starts the next phase after the last one.
func (b *Backup) answered(m *message) {
	send := func() {}
	defer func() { send() }()
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.attempt
	if a == nil || a.done || a.cut.Random != m.cut || a.phase != m.phase {
		return
	}
	i := slices.IndexFunc(a.cut.Positions, func(p state.Position) bool { return p.Group == m.Group })
	if i < 0 || !a.waiting[i] {
		return
	}
	a.cut.Positions[i], a.waiting[i] = m.Position, false
	if m.refusal != "" {
		a.err = cmp.Or(a.err, fmt.Errorf("group %d: %s", m.Group, m.refusal))
	}
	complete := !slices.Contains(a.waiting, true)
	switch {
	case a.phase == phasePause && complete: // also after a refusal, to end the other pauses
		a.cut.Time = b.o.Clock.Now().UnixMilli()
		send = b.enter(a, phaseUnpause)
	case a.phase == phasePause:
	case a.phase == phaseUnpause && a.err != nil, a.phase == phaseUpload && complete:
		a.done = true
		b.rounds.signal()
	case complete:
		send = b.enter(a, phaseUpload)
	}
}

// finishedCut returns the attempt if it has ended, and otherwise repeats its requests for uploads.
// There must be an attempt.
func (b *Backup) finishedCut(generation uint64) *attempt {
	send := func() {}
	defer func() { send() }()
	b.mu.Lock()
	defer b.mu.Unlock()
	a, now, limit := b.attempt, b.o.Clock.Mono(), answerTimeout
	if a.phase == phaseUpload {
		limit = uploadTimeout
	}
	switch {
	case a.done:
	case a.generation != generation:
		a.err = state.ErrStale
	case now-a.since > limit:
		a.err = cmp.Or(a.err, fmt.Errorf("group %d has not answered within %s", a.cut.Positions[slices.Index(a.waiting, true)].Group, limit))
	default:
		if a.phase == phaseUpload && now-a.asked >= pollInterval {
			send = b.ask(a)
		}
		return nil
	}
	b.attempt = nil
	return a
}
