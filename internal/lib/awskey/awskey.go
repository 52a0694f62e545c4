// Package awskey says which record keys the consumers of Kinesis streams and SQS FIFO queues can
// use. SQS, operators and SQL check their writes with it.
package awskey

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// The longest keys that Amazon's APIs allow, in characters.
const (
	PartitionKeyLength = 256
	GroupIDLength      = 128
)

// Rule is what a topic or queue requires of its records' keys.
type Rule uint8

// The rules.
const (
	AnyKey       Rule = iota
	PartitionKey      // of a Kinesis stream
	GroupID           // of an SQS FIFO queue
)

// Check returns an error if the consumers of the named stream or queue cannot use a key. The error
// does not contain the key.
func (r Rule) Check(name string, key []byte) error {
	switch {
	case r == PartitionKey && (len(key) == 0 || utf8.RuneCount(key) > PartitionKeyLength):
		return fmt.Errorf("a record of the Kinesis stream %s needs a partition key of 1 to %d characters", name, PartitionKeyLength)
	case r == GroupID && !IsGroupID(key):
		return fmt.Errorf("a message of the FIFO queue %s needs a message group id of 1 to %d ASCII characters, without spaces", name, GroupIDLength)
	}
	return nil
}

// IsGroupID reports whether key is a valid message group id: ASCII characters, without spaces.
func IsGroupID(key []byte) bool {
	return len(key) > 0 && len(key) <= GroupIDLength && !bytes.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
}
