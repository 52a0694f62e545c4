package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A transaction over several shards commits each of its steps in a bundle, whose first part is a command of
// KindIntent. That part can refuse the others, and records that they were applied (ADR 29).

// Step is a Client whose command is a step of such a transaction. Proposer.Propose puts the command into the bundle,
// so the parts of the broker need not know of transactions. Its methods are called on any goroutine.
type Step interface {
	Client
	// AppendHeader appends the first part for a shard, which has about HeaderSize bytes.
	AppendHeader(dst []byte, id record.ShardID) []byte
	HeaderSize() int
	// Recorded reports that the shard has recorded the step. Failed reports why it has not, or may not have.
	Recorded(record.ShardID)
	Failed(id record.ShardID, err error)
}

// StepRecorder is the component that applies the commands of KindIntent.
type StepRecorder interface {
	Component
	// AdmitStep decodes the first part of a bundle, and returns why the other parts must not be applied, or nil.
	// RecordStep records the step that was admitted last. err is as for Component.Apply.
	AdmitStep(header []byte) (refusal, err error)
	RecordStep(e *replica.Entry) (err error)
}

// proposeStep is Proposer.Propose for a Step.
func (s proposer) proposeStep(step Step, kind Kind, body []byte, done func(result any, err error)) {
	id := s.m.id
	bundle := append(make([]byte, 0, 1+2*commandHeader+step.HeaderSize()+len(body)), BodyVersion)
	bundle = step.AppendHeader(BeginCommand(bundle, KindIntent), id)
	EndCommand(bundle, 1)
	if kind == KindBundle {
		bundle = append(bundle, body[1:]...)
	} else {
		bundle = (&Command{kind: kind, body: body}).AppendTo(bundle)
	}
	s.propose(step, KindBundle, bundle, func(result any, err error) {
		parts, _ := result.([]partResult)
		switch {
		case err != nil:
			step.Failed(id, err)
		case isRecorded(parts):
			step.Recorded(id)
		}
		if err == nil && kind != KindBundle {
			result, err = parts[0].result, parts[0].err
		}
		done(result, err)
	})
}

// isRecorded reports whether a step counts as done. An item's command that has failed has changed nothing, and its
// sender may compute it again. Any other error is the step's reply.
func isRecorded(parts []partResult) bool {
	return len(parts) != 1 || parts[0].kind != KindItem || parts[0].err == nil
}

// applyStep applies the parts that follow a bundle's command of KindIntent, and returns their results.
func (s *Shard) applyStep(e *replica.Entry, header []byte, parts Body, start int) (results []partResult, refusal, err error) {
	if !s.hasTargets(parts) { // so that the whole step can be repeated for a new stream of the same name
		return nil, topic.ErrUnknownPartition, nil
	}
	recorder := s.owners[KindIntent].(StepRecorder)
	refusal, err = recorder.AdmitStep(header)
	if refusal != nil || err != nil {
		return nil, refusal, err
	}
	results, err = s.applyParts(e, parts, start)
	if err == nil && isRecorded(results) {
		err = recorder.RecordStep(e)
	}
	return results, nil, err
}

// hasTargets reports whether the shard has the partition of each append among the parts. Applying them reports
// malformed ones.
func (s *Shard) hasTargets(parts Body) bool {
	for parts.More() {
		kind, part, err := parts.Next()
		if err != nil {
			break
		}
		if kind != KindAppend {
			continue
		}
		if targets, _, _, _, _ := splitAppend(part); targets.len() > 0 {
			if p := s.parts[targets.at(0).Partition]; p == nil || p.state.Deleted() {
				return false
			}
		}
	}
	return true
}
