// Package awskey says which record keys the consumers of Kinesis streams and SQS FIFO queues can
// use. Writers that do not come through Amazon's APIs, such as operators and SQL, check with it.
package awskey

import (
	"bytes"
	"unicode/utf8"
)

// The longest keys that Amazon's APIs allow, in characters.
const (
	PartitionKeyLength = 256
	GroupIDLength      = 128
)

// IsPartitionKey reports whether key is a valid partition key of a Kinesis record.
func IsPartitionKey(key []byte) bool {
	return len(key) > 0 && utf8.RuneCount(key) <= PartitionKeyLength
}

// IsGroupID reports whether key is a valid message group id: ASCII characters, without spaces.
func IsGroupID(key []byte) bool {
	return len(key) > 0 && len(key) <= GroupIDLength && !bytes.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
}
