package rabbit

import (
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
)

// During a resource alarm the reader stops at the first publish. If the protocol can stop
// publishers by itself, their batches are parked instead, as far as the memory budget allows, so
// that the connection's consumers can still settle.

// alarmState is a connection's state during a resource alarm.
type alarmState struct {
	blocked       bool     // the protocol was told
	parkedBatches []*batch // in order
	retryDue      bool     // retryParked is scheduled
}

// setBlocked tells the protocol when publishing stops or resumes.
func (s *Client) setBlocked(why string) {
	if blocked := why != ""; blocked != s.blocked {
		s.blocked = blocked
		s.protocol.Blocked(why)
	}
}

// awaitUnblocked returns when nothing blocks publishers, or the connection ends. On the poller,
// which must not wait, it returns immediately. That is safe: the poller has already called
// s.unblocked, and the broker refuses the publish if a resource alarm was raised since.
func (s *Client) awaitUnblocked() {
	for !s.run.Polled {
		why := s.server.blockedBy()
		if why == "" {
			break
		}
		s.endQuiet()
		for _, ch := range s.dirty { // consumers need credit to drain the queues, and get none before their requeues
			ch.flushRequeues(nil)
		}
		s.grantCredit()
		s.setBlocked(why)
		if !s.waitForAlarm() {
			return
		}
	}
	s.setBlocked("")
}

// AwaitPublishing waits like a publish. It fails if the connection ends first, or cannot wait.
func (s *Client) AwaitPublishing() error {
	s.awaitUnblocked()
	switch {
	case s.phase == Closing:
		return ErrClosed
	case s.blocked:
		return fmt.Errorf("%w: %s", broker.ErrBusy, s.server.blockedBy())
	}
	return nil
}

// IsAlarm reports whether a write was refused because of a resource alarm.
func IsAlarm(err error) bool {
	return errors.Is(err, broker.ErrDiskFull) || errors.Is(err, broker.ErrMemoryLow)
}

// AfterAlarms runs a write that a protocol makes for a publish. While a resource alarm refuses the write, the client
// waits as it would for the publish, and the write is repeated. The poller must not call it.
func (s *Client) AfterAlarms(write func() error) error {
	for {
		err := write()
		if !IsAlarm(err) || !s.waitForAlarm() { // the alarm may be another node's, which awaitUnblocked does not see
			return err
		}
		s.awaitUnblocked()
	}
}

// pauseForAlarm is awaitUnblocked for a message that is in no batch yet.
func (s *Client) pauseForAlarm() {
	if !s.traits.ReadsDuringAlarm {
		s.awaitUnblocked()
	}
}

// park keeps a batch until the alarm has ended, and reports whether it did. Otherwise no batch
// stays parked, and the caller submits b.
func (s *Client) park(b *batch) bool {
	if !s.traits.ReadsDuringAlarm || s.run.Polled {
		return false
	}
	why, size := s.server.blockedBy(), max(b.builder.Size()+parkedOverhead-b.memory.Size(), 0)
	if why == "" || !s.input.Try(s.input.Size()+size) {
		s.submitParked()
		return false
	}
	s.input.Move(&b.memory, size)
	if len(s.parkedBatches) == 0 {
		s.memory.Requests.Park()
	}
	s.parkedBatches = append(s.parkedBatches, b)
	s.setBlocked(why)
	s.scheduleRetry()
	return true
}

func (s *Client) scheduleRetry() {
	if !s.retryDue {
		s.retryDue = true
		s.server.opts.Clock.AfterFunc(s.server.times.alarmPoll, func() { s.Post(s.retryParked) })
	}
}

// retryParked submits the parked batches if the alarm has ended.
func (s *Client) retryParked() {
	s.retryDue = false
	if s.server.blockedBy() != "" {
		s.scheduleRetry()
		return
	}
	for _, b := range s.takeParked() {
		b.ch.send(b)
	}
}

// submitParked submits the parked batches, and waits for the alarm to end if necessary.
func (s *Client) submitParked() {
	for _, b := range s.takeParked() {
		b.ch.submit(b, false)
	}
}

func (s *Client) takeParked() []*batch {
	all := s.parkedBatches
	s.parkedBatches = nil
	if len(all) > 0 {
		s.memory.Requests.Unpark(0)
	}
	return all
}

// unblocked reports whether a publish need not wait.
func (s *Client) unblocked() bool {
	return s.server.blockedBy() == "" && !s.server.opts.Broker.Metadata.Interrupted()
}

// blockedBy returns the reason that publishers are blocked, or "".
func (s *Server) blockedBy() string {
	health := s.opts.Broker.Health()
	if low := health.Low(); low != nil {
		return "low on " + strings.Join(low, " & ")
	}
	if health.LeaderLowOnMemory { // that node would refuse a batch when later ones are already on their way
		return "low on memory"
	}
	if s.opts.Broker.Metadata.CutOff() {
		return "no contact with a majority of the cluster"
	}
	return ""
}
