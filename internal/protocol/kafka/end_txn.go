package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// EndTxn, key 26, versions 0-5.
//
// Commits or aborts a producer's transaction. It responds once every partition and group has
// its marker, so that the committed records can be read, or after five seconds; the decision is
// final either way. From version 5 (KIP-890) the response has a new producer epoch, or a new id
// when the epochs are exhausted. A retry gets the same response.

func endTxn(c *call, req *kmsg.EndTxnRequest) {
	resp := kmsg.NewPtrEndTxnResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if !c.allows(access.Produce, access.TransactionalID, req.TransactionalID) {
		resp.ErrorCode = errTransactionalIDAuthFailed
		c.reply(resp)
		return
	}
	end := &txn.End{
		ID: req.TransactionalID, Producer: req.ProducerID, Epoch: req.ProducerEpoch, Commit: req.Commit,
		Bumps: req.Version >= 5,
	}
	c.server.opts.Broker.Groups.EndTransaction(end, func(r txn.Reply, err error) {
		resp.ErrorCode = transactionCode(err, req.Version < 2)
		if err == nil {
			resp.ProducerID, resp.ProducerEpoch = r.Producer, r.Epoch
		}
		c.reply(resp)
	})
}

// transactionCode is like coordinatorCode, for the transaction coordinator's errors. The
// boolean is true for request versions that predate PRODUCER_FENCED, which get
// INVALID_PRODUCER_EPOCH instead.
func transactionCode(err error, old bool) int16 {
	if old && errors.Is(err, txn.ErrFenced) {
		return errInvalidProducerEpoch
	}
	return coordinatorCode(err)
}
