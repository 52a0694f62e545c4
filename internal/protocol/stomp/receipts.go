package stomp

import (
	"bytes"
	"sync"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// receipts holds the receipts of SEND frames until their messages are confirmed. Any other frame
// first waits for them, in catchUp. A receipt also vouches for all earlier frames, so none follows a failure.
type receipts struct {
	published uint64 // number of the last message; the reader owns it

	mu        sync.Mutex // guards the following; taken after the outbox's
	confirmed uint64
	waiting   []waitingReceipt
	size      int // of waiting, in bytes
	// refused is why the message after confirmed was refused, and refusedID is its receipt or nil.
	refused   error
	refusedID []byte
}

type waitingReceipt struct {
	number uint64
	id     []byte
}

func (w waitingReceipt) size() int { return 32 + len(w.id) }

// expect notes the receipt of the next message, if it has one.
func (r *receipts) expect(id []byte) {
	if id == nil {
		return
	}
	w := waitingReceipt{r.published + 1, bytes.Clone(id)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting, r.size = append(r.waiting, w), r.size+w.size()
}

func (r *receipts) full() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.size >= maxWaitingReceipts
}

// AppendConfirm implements rabbit.ChannelProtocol.
func (ch *channel) AppendConfirm(b []byte, confirm rabbit.Confirm) []byte {
	c, r := ch.conn, &ch.conn.receipts
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.refused != nil:
	case confirm.Outcome == rabbit.Refused:
		r.refused = confirm.Reason
		if len(r.waiting) > 0 && r.waiting[0].number == confirm.First {
			r.refusedID = r.waiting[0].id
		}
		c.Post(c.closeIfUnconfirmed)
	default:
		for r.confirmed = confirm.Last; len(r.waiting) > 0 && r.waiting[0].number <= r.confirmed; r.waiting = r.waiting[1:] {
			b = appendReceipt(b, r.waiting[0].id)
			r.size -= r.waiting[0].size()
		}
	}
	return b
}

// catchUp waits for the outcomes of all messages, and sends their receipts. It returns
// rabbit.ErrClosed if the connection has ended, as it does unless all messages have succeeded.
func (c *connection) catchUp() error {
	c.publisher.AwaitConfirms()
	c.closeIfUnconfirmed()
	if c.Phase() == rabbit.Closing {
		return rabbit.ErrClosed
	}
	return nil
}

func (c *connection) closeIfUnconfirmed() {
	r := &c.receipts
	r.mu.Lock()
	err, id, confirmed := r.refused, r.refusedID, r.confirmed
	r.mu.Unlock()
	if err == nil && confirmed < r.published {
		err = refusal.New(refusal.InternalError, "a message may not have been stored; connect again, and repeat those that have no receipt")
	}
	if err != nil {
		c.close("SEND", id, err)
	}
}

// sendReceipt answers a frame that has waited in catchUp. Any goroutine may call it.
func (c *connection) sendReceipt(id []byte) {
	if id != nil {
		c.Send(func(b []byte) []byte { return appendReceipt(b, id) })
	}
}

func appendReceipt(b, id []byte) []byte {
	if id == nil {
		return b
	}
	return append(appendHeader(append(b, "RECEIPT\n"...), "receipt-id", id), "\n"+frameEnd...)
}
