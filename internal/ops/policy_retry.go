package ops

import (
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// StoredPolicy returns the definition under which a policy is stored: RabbitMQ's keys for delayed retries become
// Polylog's, because the state machine, also that of earlier releases, refuses a key that it does not know. The keys
// stay, and are refused, if a backoff cannot express them, if the policy also has a backoff of its own, or if it is an
// operator policy, which cannot have one.
func StoredPolicy(definition field.Table, operator bool) field.Table {
	const prefix = shard.DelayedRetryPolicyKeys
	retry, ok := shard.DelayedRetry(route.Table(definition), prefix)
	if !ok || operator || !route.Table(definition).Valid() {
		return definition
	}
	var stored field.Table
	for name, v := range definition.All() {
		switch key := string(name); key {
		case "retry-first-ms", "retry-cap-ms", "retry-factor":
			return definition
		case prefix + "type", prefix + "min", prefix + "max":
		default:
			stored = stored.AppendValue(key, v)
		}
	}
	if stored = stored.AppendInt("retry-first-ms", retry.First); retry.First == 0 {
		return stored
	}
	return stored.AppendInt("retry-cap-ms", retry.Cap).AppendInt("retry-factor", int64(retry.Factor))
}

// delayedRetryError rewords an UnknownSettingsError. It wraps that error, so that the status stays the same, and an
// import still leaves out only the refused keys.
type delayedRetryError struct {
	text    string
	unknown error
}

func (e *delayedRetryError) Error() string { return e.text }
func (e *delayedRetryError) Unwrap() error { return e.unknown }

// explainDelayedRetry says what is wrong with the keys that StoredPolicy has left in a policy, which the state machine
// only calls unknown. It returns any other error unchanged.
func explainDelayedRetry(p *metadata.Policy, err error) error {
	unknown, ok := errors.AsType[*broker.UnknownSettingsError](err)
	if !ok {
		return err
	}
	const prefix = shard.DelayedRetryPolicyKeys
	var ofRetry, others []string
	for _, name := range unknown.Names {
		switch name {
		case prefix + "type", prefix + "min", prefix + "max":
			ofRetry = append(ofRetry, name)
		default:
			others = append(others, name)
		}
	}
	if ofRetry == nil {
		return err
	}
	text := "cannot apply " + strings.Join(ofRetry, ", ") + ": " + delayedRetryProblem(p)
	if others != nil {
		text += "; " + (&broker.UnknownSettingsError{Names: others}).Error()
	}
	return &delayedRetryError{text, err}
}

// delayedRetryProblem says why StoredPolicy has not converted a policy's keys for delayed retries.
func delayedRetryProblem(p *metadata.Policy) string {
	_, valid := shard.DelayedRetry(p.Definition, shard.DelayedRetryPolicyKeys)
	switch kind := p.Definition.Text(shard.DelayedRetryPolicyKeys + "type"); {
	case p.Operator:
		return "an operator policy cannot set a retry backoff; use an ordinary policy"
	case valid:
		return "the policy also has retry-first-ms, retry-cap-ms or retry-factor; keep only one kind of keys"
	case kind == "returned":
		return "the type returned is not supported, because every requeue counts as a failed delivery; use the type all"
	case kind != "all" && kind != "failed":
		return "delayed-retry-type must be all, failed or disabled"
	}
	return "delayed-retry-min is required, and each delay must be a number of milliseconds above 0, not a string"
}
