package sqs

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/record"
)

// configVersion is the version of Config's encoding.
const configVersion = 1

// Config holds a queue's SQS-specific settings, stored in its protocol attributes
// (docs/format/sqs.md). A queue created by another protocol has the zero value.
type Config struct {
	Version int `json:"version"`
	// Created and Modified are in s since the Unix epoch.
	Created  int64 `json:"created,omitempty"`
	Modified int64 `json:"modified,omitempty"`
	// Attributes holds the explicitly set attributes, by Amazon's names.
	Attributes map[string]string `json:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	// Moves are the queue's recent message move tasks, latest first.
	Moves []Move `json:"moves,omitempty"`
	// Kinesis holds the same topic's Kinesis attributes, which are preserved unchanged.
	Kinesis json.RawMessage `json:"kinesis,omitempty"`
}

// Move is a task that moves dead letters out of a queue.
type Move struct {
	ID int64 `json:"id"`
	// Destination is the ARN of the target queue; "" redrives each message to its source queue.
	Destination string `json:"destination,omitempty"`
	// To is the target queue's name in the broker. Only messages with offsets less than Below
	// are moved. Before is the value of Progress.Left when the task started.
	To     string        `json:"to,omitempty"`
	Below  record.Offset `json:"below,omitempty"`
	Before int64         `json:"before,omitempty"`
	// Rate is in messages per second; 0 is unlimited.
	Rate int64 `json:"rate,omitempty"`
	// Started is in ms since the Unix epoch.
	Started int64 `json:"started"`
	ToMove  int64 `json:"to-move"`
	// Ended is the task's final status, "" while it runs. Moved is the number of messages
	// moved.
	Ended string `json:"ended,omitempty"`
	Moved int64  `json:"moved,omitempty"`
	// Failed is the failure reason.
	Failed string `json:"failed,omitempty"`
}

// Encode returns c as a queue's protocol attributes.
func (c *Config) Encode() ([]byte, error) {
	c.Version = configVersion
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encoding the attributes of a queue: %w", err)
	}
	return b, nil
}

// DecodeConfig reads the output of Encode. Empty input gives the zero Config.
func DecodeConfig(b []byte) (*Config, error) {
	c := new(Config)
	if len(b) == 0 {
		return c, nil
	}
	if err := json.Unmarshal(b, c); err != nil {
		return nil, fmt.Errorf("decoding the attributes of a queue: %w", err)
	}
	if c.Version != configVersion {
		return nil, fmt.Errorf("the attributes of a queue have version %d, which this program does not know", c.Version)
	}
	return c, nil
}

// Clone returns a copy that shares nothing.
func (c *Config) Clone() *Config {
	x := *c
	x.Attributes, x.Tags, x.Moves = maps.Clone(c.Attributes), maps.Clone(c.Tags), slices.Clone(c.Moves)
	return &x
}

// Get returns the value of an attribute, or its default.
func (c *Config) Get(name string) string {
	if v, ok := c.Attributes[name]; ok {
		return v
	}
	if a := attributeOf(name); a != nil {
		return a.fallback
	}
	return ""
}

// Number returns the value of an attribute that is a number.
func (c *Config) Number(name string) int64 {
	n, _ := strconv.ParseInt(c.Get(name), 10, 64) // it was checked when it was set
	return n
}

// FIFO reports whether the queue orders messages by group and deduplicates them.
func (c *Config) FIFO() bool { return c.Attributes[fifoQueue] == "true" }

// Redrive returns the queue's redrive policy, or nil.
func (c *Config) Redrive() *RedrivePolicy {
	p, _ := parseRedrive(c.Attributes[redrivePolicy]) // it was checked when it was set
	return p
}

// moving returns the running move task, or nil.
func (c *Config) moving() *Move {
	if len(c.Moves) > 0 && c.Moves[0].Ended == "" {
		return &c.Moves[0]
	}
	return nil
}
