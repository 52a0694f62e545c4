package aws

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"time"
)

var sqs = Service{Name: "sqs", Target: "AmazonSQS", JSON: "1.0"}

// MessageSize is the size of each body, in bytes.
const MessageSize = 200

var messageBody = strings.Repeat("m", MessageSize)

// Queue is an SQS queue that one load uses exclusively.
type Queue struct {
	Clients []*Client
	url     string
	groups  int64
	sent    atomic.Int64
}

// Client uses a queue over one connection, from one goroutine.
type Client struct {
	queue *Queue
	conn  *Conn
	body  []byte
}

// CreateQueue creates a queue and its clients. If groups is 0, it is a standard queue.
// Otherwise it is a FIFO queue whose messages go round-robin to that many message groups.
func CreateQueue(addr string, key Key, clients, groups int) (*Queue, error) {
	q := &Queue{groups: int64(groups)}
	for range clients {
		q.Clients = append(q.Clients, &Client{queue: q, conn: sqs.signedConn(addr, key)})
	}
	request := `{"QueueName":"bench-%d"}`
	if groups > 0 {
		request = `{"QueueName":"bench-%d.fifo","Attributes":{"FifoQueue":"true"}}`
	}
	answer, err := q.Clients[0].conn.Call("CreateQueue", fmt.Appendf(nil, request, time.Now().UnixNano()))
	if err != nil {
		return nil, fmt.Errorf("create a queue: %w", err)
	}
	for url := range Strings(answer, "QueueUrl") {
		q.url = string(url)
	}
	return q, nil
}

// Disconnect closes all connections. Each client reconnects on its next request.
func (q *Queue) Disconnect() {
	for _, c := range q.Clients {
		c.conn.Close()
	}
}

// Delete deletes the queue and closes its clients.
func (q *Queue) Delete() error {
	q.Disconnect() // a response may still be outstanding
	c := q.Clients[0]
	defer c.conn.Close()
	_, err := c.conn.Call("DeleteQueue", append(c.begin(), '}'))
	return err
}

// Name returns the queue's name.
func (q *Queue) Name() string { return path.Base(q.url) }

// Sent returns how many messages the queue's clients have sent, or are sending.
func (q *Queue) Sent() int { return int(q.sent.Load()) }

// begin starts the body of a request.
func (c *Client) begin() []byte {
	return append(append(append(c.body[:0], `{"QueueUrl":"`...), c.queue.url...), '"')
}

// Send sends n messages, 1 to 10, in one request.
func (c *Client) Send(n int) error {
	return c.each("SendMessage", n, func(b []byte, _ int) []byte {
		b = append(append(append(b, `,"MessageBody":"`...), messageBody...), '"')
		if number := c.queue.sent.Add(1); c.queue.groups > 0 {
			b = fmt.Appendf(b, `,"MessageGroupId":"g%d","MessageDeduplicationId":"d%d"`, number%c.queue.groups, number)
		}
		return b
	})
}

// Poll sends a receive request for up to n messages, with a wait time of one second. Received
// reads the response.
func (c *Client) Poll(n int) error {
	c.body = fmt.Appendf(c.begin(), `,"MaxNumberOfMessages":%d,"WaitTimeSeconds":1}`, n)
	return c.conn.Write("ReceiveMessage", c.body)
}

// Received returns the receipt handles in the response to Poll. They are valid until the next
// response is read.
func (c *Client) Received() (handles [][]byte, err error) {
	answer, err := c.conn.Read()
	for h := range Strings(answer, "ReceiptHandle") {
		handles = append(handles, h)
	}
	return handles, err
}

// Delete deletes up to 10 messages in one request.
func (c *Client) Delete(handles [][]byte) error {
	if len(handles) == 0 {
		return nil
	}
	return c.each("DeleteMessage", len(handles), func(b []byte, i int) []byte {
		return append(append(append(b, `,"ReceiptHandle":"`...), handles[i]...), '"')
	})
}

// each calls an action for one message, or its batch form for more. An entry that
// fails is an error.
func (c *Client) each(action string, n int, members func(b []byte, i int) []byte) error {
	b := c.begin()
	if n == 1 {
		b = members(b, 0)
	} else {
		action, b = action+"Batch", append(b, `,"Entries":[`...)
		for i := range n {
			b = append(members(append(append(b, `{"Id":"`...), '0'+byte(i), '"'), i), "},"...)
		}
		b[len(b)-1] = ']'
	}
	c.body = append(b, '}')
	answer, err := c.conn.Call(action, c.body)
	if bytes.Contains(answer, []byte(`"SenderFault"`)) {
		return fmt.Errorf("%s: %.300s", action, answer)
	}
	return err
}
