package stomp

import (
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// transaction holds frames until COMMIT. Their receipts wait too, since a receipt means that the
// frame has taken effect.
type transaction struct {
	ch       *channel // holds the messages
	acks     []ack
	receipts []byte // encoded
}

// transactionOf returns the transaction that a frame names, or nil if it names none.
func (c *connection) transactionOf(h *head) (*transaction, error) {
	name := h.get("transaction")
	tx := c.transactions[string(name)]
	if name != nil && tx == nil {
		return nil, invalid("Bad transaction", "no transaction '%.300s' is open; send BEGIN first", name)
	}
	return tx, nil
}

var errNoTransaction = invalid("Missing transaction", "the frame needs the header 'transaction'")

func (c *connection) begin(h *head) error {
	name := string(h.get("transaction"))
	switch {
	case name == "":
		return errNoTransaction
	case len(name) > field.MaxName:
		return tooLong("transaction")
	case c.transactions[name] != nil:
		return fatal("Bad transaction", "the transaction '%s' is open already", name)
	case len(c.transactions) >= maxTransactions:
		return fatal("Bad transaction", "a connection may have at most %d open transactions", maxTransactions)
	}
	ch, err := c.openChannel(nil)
	if err != nil {
		return err
	}
	c.transactions[name] = &transaction{ch: ch}
	return ch.EnableTransactions()
}

func (c *connection) deferAck(tx *transaction, a ack, receipt []byte) error {
	if err := a.check(); err != nil {
		return err
	}
	tx.acks, c.deferred = append(tx.acks, a), c.deferred+ackBytes
	return c.deferReceipt(tx, receipt)
}

func (c *connection) deferReceipt(tx *transaction, id []byte) error {
	before := len(tx.receipts)
	tx.receipts = appendReceipt(tx.receipts, id)
	c.deferred += len(tx.receipts) - before
	if c.deferred > maxDeferred {
		return fatal("Bad transaction", "the acknowledgements and receipts of open transactions exceed %d bytes; commit more often", maxDeferred)
	}
	return nil
}

// endTransaction handles COMMIT and ABORT.
func (c *connection) endTransaction(h *head) error {
	tx, err := c.transactionOf(h)
	switch {
	case err != nil:
		return err
	case tx == nil:
		return errNoTransaction
	case h.is("COMMIT"):
		err = c.commit(tx)
	}
	delete(c.transactions, string(h.get("transaction")))
	c.deferred -= len(tx.receipts) + len(tx.acks)*ackBytes
	tx.ch.close()
	return err
}

// commit stores the messages before it acknowledges, so a failure can repeat work but not lose it.
func (c *connection) commit(tx *transaction) error {
	for _, a := range tx.acks {
		if err := a.check(); err != nil {
			return err
		}
	}
	if err := tx.ch.Commit(); err != nil {
		return err
	}
	if c.Phase() == rabbit.Closing { // while it waited for an alarm
		return rabbit.ErrClosed
	}
	for _, a := range tx.acks {
		if !a.of.ch.Unsettled(a.tag) { // an earlier one has covered it
			continue
		}
		if err := a.apply(); err != nil {
			return err
		}
	}
	if err := c.AwaitSettled(); err != nil {
		return err
	}
	c.Send(func(b []byte) []byte { return append(b, tx.receipts...) })
	return nil
}
