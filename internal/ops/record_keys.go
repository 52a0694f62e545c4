package ops

import (
	"bytes"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
)

// The longest keys that Amazon's APIs allow, in characters.
const (
	partitionKeyLength = 256
	groupIDLength      = 128
)

// IsKinesis reports whether a partition belongs to a Kinesis stream.
func IsKinesis(x *queues.Queue) bool {
	d, _ := kinesis.DefinitionOf(x.Topic())
	return d != nil
}

// CheckKey refuses, as Invalid, a key that AWS consumers cannot use. They expect a partition key
// in each Kinesis record, and a message group id in each message of a FIFO queue.
func CheckKey(to *queues.Queue, key []byte) error {
	return keyRuleOf(to)(key)
}

// keyRuleOf returns CheckKey for one destination, so that a batch looks up its type only once.
func keyRuleOf(to *queues.Queue) func(key []byte) error {
	isKinesis, isFIFO := IsKinesis(to), QueueType(to) == apitypes.TypeFIFO
	return func(key []byte) error {
		length := utf8.RuneCount(key)
		unprintable := bytes.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
		switch {
		case isKinesis && (length == 0 || length > partitionKeyLength):
			return Errorf(Invalid, "a record of the Kinesis stream %s needs a partition key of 1 to %d characters", to.Name(), partitionKeyLength)
		case isFIFO && (length == 0 || length > groupIDLength || unprintable):
			return Errorf(Invalid, "a message of the FIFO queue %s needs a message group id of 1 to %d ASCII characters, without spaces", to.Name(), groupIDLength)
		}
		return nil
	}
}
