package sqs

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/record"
)

// configVersion is that of the encoding of Config.
const configVersion = 1

// Config is what SQS alone must know of a queue. The engine keeps it as the notes of the
// queue (docs/format/sqs.md). The zero value is that of a queue that another protocol
// has made.
type Config struct {
	Version int `json:"version"`
	// Created and Modified are in s since the Unix epoch.
	Created  int64 `json:"created,omitempty"`
	Modified int64 `json:"modified,omitempty"`
	// Attributes are those that were set, as they were set, by Amazon's names.
	Attributes map[string]string `json:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	// Moves are the last moves out of the queue, the latest first.
	Moves []Move `json:"moves,omitempty"`
	// Kinesis is what that protocol notes of the same topic. It is kept as it is.
	Kinesis json.RawMessage `json:"kinesis,omitempty"`
}

// Move is a task that moves dead letters out of a queue.
type Move struct {
	ID int64 `json:"id"`
	// Destination is the ARN of the queue they go to, "" if each goes back to where it
	// died.
	Destination string `json:"destination,omitempty"`
	// To is the name of the queue that they go to, as the engine needs it, Below the
	// offset below which they go, and Before how many had left the queue before.
	To     string        `json:"to,omitempty"`
	Below  record.Offset `json:"below,omitempty"`
	Before int64         `json:"before,omitempty"`
	// Rate is how many go in a second, 0 for as many as can.
	Rate int64 `json:"rate,omitempty"`
	// Started is in ms since the Unix epoch.
	Started int64 `json:"started"`
	ToMove  int64 `json:"to-move"`
	// Ended says how it has ended, "" if it has not, and Moved how many messages went.
	Ended string `json:"ended,omitempty"`
	Moved int64  `json:"moved,omitempty"`
	// Failed is why it has failed.
	Failed string `json:"failed,omitempty"`
}

// Encode returns the notes of a queue.
func (c *Config) Encode() ([]byte, error) {
	c.Version = configVersion
	b, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encoding the attributes of a queue: %w", err)
	}
	return b, nil
}

// DecodeConfig reads what Encode wrote. Nothing is the zero Config.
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

// FIFO reports whether the queue keeps the order of each group and knows duplicates.
func (c *Config) FIFO() bool { return c.Attributes[fifoQueue] == "true" }

// Redrive returns what becomes of messages that are received too often, nil if nothing
// does.
func (c *Config) Redrive() *RedrivePolicy {
	p, _ := parseRedrive(c.Attributes[redrivePolicy]) // it was checked when it was set
	return p
}

// moving returns the move under way, nil if there is none.
func (c *Config) moving() *Move {
	if len(c.Moves) > 0 && c.Moves[0].Ended == "" {
		return &c.Moves[0]
	}
	return nil
}
