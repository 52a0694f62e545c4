package aws

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

var kinesis = Service{Name: "kinesis", Target: "Kinesis_20131202", JSON: "1.1"}

// Stream is a Kinesis stream with one connection per worker. Methods that take a worker number
// may be called concurrently for different workers.
type Stream struct {
	name  string
	arn   string
	conns []*Conn
}

// CreateStream creates a stream under a new name, and waits until it is active.
func CreateStream(addr string, shards, workers int) (*Stream, error) {
	s := &Stream{name: fmt.Sprint("bench-", time.Now().UnixNano())}
	for range workers {
		s.conns = append(s.conns, kinesis.Conn(addr))
	}
	if _, err := s.ask("CreateStream", `{"StreamName":%q,"ShardCount":%d}`, s.name, shards); err != nil {
		return nil, err
	}
	answer, err := s.active("DescribeStreamSummary", "StreamName", s.name)
	s.arn = firstString(answer, "StreamARN")
	return s, err
}

func (s *Stream) ask(action, format string, args ...any) ([]byte, error) {
	answer, err := s.conns[0].Call(action, fmt.Appendf(nil, format, args...))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", action, err)
	}
	return answer, nil
}

// active repeats a describe action until the status is ACTIVE.
func (s *Stream) active(action, member, value string) ([]byte, error) {
	for range 100 {
		if answer, err := s.ask(action, "{%q:%q}", member, value); err != nil || bytes.Contains(answer, []byte(`"ACTIVE"`)) {
			return answer, err
		}
		<-time.After(100 * time.Millisecond)
	}
	return nil, fmt.Errorf("%s does not become active", value)
}

func firstString(answer []byte, name string) string {
	for value := range Strings(answer, name) {
		return string(value)
	}
	return ""
}

// Delete deletes the stream and closes its connections.
func (s *Stream) Delete() error {
	for _, c := range s.conns {
		c.Close()
	}
	defer s.conns[0].Close()
	_, err := s.ask("DeleteStream", `{"StreamName":%q,"EnforceConsumerDeletion":true}`, s.name)
	return err
}

// countRecords returns the number of records that a response or an event contains or
// acknowledges.
func countRecords(b []byte) int { return bytes.Count(b, []byte(`"SequenceNumber"`)) }

// Putter returns a function that puts n records of MessageSize, with partition keys unique to
// the worker. It uses PutRecord if n is 1, and otherwise PutRecords.
func (s *Stream) Putter(worker, n int) func() error {
	data := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("x"), MessageSize))
	records := make([][]byte, n)
	for i := range records {
		records[i] = fmt.Appendf(nil, `"PartitionKey":"%d-%d","Data":%q`, worker, i, data)
	}
	action, body := "PutRecord", fmt.Appendf(nil, `{"StreamName":%q,%s}`, s.name, records[0])
	if n > 1 {
		action, body = "PutRecords", fmt.Appendf(nil, `{"StreamName":%q,"Records":[{%s}]}`, s.name, bytes.Join(records, []byte("},{")))
	}
	return func() error {
		answer, err := s.conns[worker].Call(action, body)
		if err == nil && (countRecords(answer) != n || bytes.Contains(answer, []byte(`"ErrorCode":"`))) {
			return fmt.Errorf("not all records were put: %.200s", answer)
		}
		return err
	}
}

// Getter returns a function that reads the next records, up to limit, from the shard with the
// worker's number. After the last record it starts again at the first.
func (s *Stream) Getter(worker, limit int) (func() (int, error), error) {
	c := s.conns[worker]
	defer c.Close() // a slow server would close the idle connection while the other workers get ready
	answer, err := c.Call("GetShardIterator",
		fmt.Appendf(nil, `{"StreamName":%q,"ShardId":"shardId-%012d","ShardIteratorType":"TRIM_HORIZON"}`, s.name, worker))
	start := firstString(answer, "ShardIterator")
	next := start
	return func() (int, error) {
		answer, err := c.Call("GetRecords", fmt.Appendf(nil, `{"ShardIterator":%q,"Limit":%d}`, next, limit))
		n := countRecords(answer)
		next = firstString(answer, "NextShardIterator")
		if n < limit {
			next = start
		}
		return n, err
	}, err
}

// ReadShard reads the first shard of an existing stream from its start. It calls each with the first
// bytes of every record's data, until each wants no more or fails. prefixBytes must be a multiple of 3.
func ReadShard(ctx context.Context, addr, stream string, prefixBytes int, each func([]byte) (more bool, err error)) error {
	c := kinesis.Conn(addr)
	defer c.Close()
	answer, err := c.Call("GetShardIterator",
		fmt.Appendf(nil, `{"StreamName":%q,"ShardId":"shardId-%012d","ShardIteratorType":"TRIM_HORIZON"}`, stream, 0))
	for next := firstString(answer, "ShardIterator"); err == nil && ctx.Err() == nil; next = firstString(answer, "NextShardIterator") {
		answer, err = c.Call("GetRecords", fmt.Appendf(nil, `{"ShardIterator":%q}`, next))
		for data := range Strings(answer, "Data") {
			prefix, _ := base64.StdEncoding.AppendDecode(nil, data[:min(len(data), prefixBytes/3*4)]) // each notices bad data
			if more, err := each(prefix); !more {
				return err
			}
		}
	}
	return errors.Join(err, ctx.Err())
}

// Subscribe subscribes to the first shard on a worker's connection, which serves nothing else
// from then on. It returns a function that waits for the next event with records.
func (s *Stream) Subscribe(worker int) (func() error, error) {
	answer, err := s.ask("RegisterStreamConsumer", `{"StreamARN":%q,"ConsumerName":"bench"}`, s.arn)
	if err != nil {
		return nil, err
	}
	c, consumer := s.conns[worker], firstString(answer, "ConsumerARN")
	_, err = s.active("DescribeStreamConsumer", "ConsumerARN", consumer)
	body := fmt.Appendf(nil, `{"ConsumerARN":%q,"ShardId":"shardId-000000000000","StartingPosition":{"Type":"TRIM_HORIZON"}}`, consumer)
	if err := errors.Join(err, c.Write("SubscribeToShard", body)); err != nil {
		return nil, err
	}
	r, err := http.ReadResponse(c.reader, nil) //nolint:bodyclose // it ends with the connection
	if err != nil {
		return nil, err
	}
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("SubscribeToShard: %s", r.Status)
	}
	return func() error { return c.awaitRecords(r.Body) }, nil
}

func (c *Conn) awaitRecords(events io.Reader) error {
	for {
		var size uint32
		if err := errors.Join(c.socket.SetDeadline(time.Now().Add(answerTime)), binary.Read(events, binary.BigEndian, &size)); err != nil {
			return err
		}
		c.answer.Reset()
		if _, err := io.CopyN(&c.answer, events, int64(size)-4); err != nil || countRecords(c.answer.Bytes()) > 0 {
			return err
		}
	}
}
