package amqp

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// This file keeps a cluster node from answering with stale definitions, and from executing
// methods that clients abandoned while the node was frozen or partitioned.

// admit calls Broker.AdmitRequest, which holds a request back while the node is out of contact
// with its cluster. It returns errClosed if the client has disconnected.
func (s *session) admit() error {
	b := s.server.opts.Broker
	if !b.Metadata.Interrupted() {
		return nil
	}
	s.endQuiet()
	err := b.AdmitRequest(s.hungUp)
	if errors.Is(err, broker.ErrAbandoned) {
		return errClosed
	}
	return err
}

// admitChange calls Broker.AdmitChange, which waits until the shard's leader responds. It
// returns errClosed if the client has disconnected.
func (s *session) admitChange(id record.ShardID) error {
	b := s.server.opts.Broker
	if !b.Replicated(id) {
		return nil
	}
	s.endQuiet()
	err := b.AdmitRequest(s.hungUp) // s.admit would skip this check after a short delay, to keep publishing fast
	if err == nil {
		err = b.AdmitChange(id, s.hungUp)
	}
	if errors.Is(err, broker.ErrAbandoned) {
		return errClosed
	}
	return err
}

// admitMethod calls admit for a method that names a queue or exchange, and also admitChange if
// the method deletes, binds or unbinds. Declarations skip admitChange, since clients repeat
// them often and they rarely change anything.
func (s *session) admitMethod(id wire.ID) error {
	if err := s.admit(); err != nil {
		return err
	}
	switch id {
	case wire.IDQueueDelete, wire.IDQueueBind, wire.IDQueueUnbind, wire.IDExchangeDelete, wire.IDExchangeBind, wire.IDExchangeUnbind:
		return s.admitChange(record.MetadataShard)
	default:
		return nil
	}
}

// admitPublish is like session.admit, but while the cluster has no majority it blocks the
// publisher instead of refusing the message. The channel may have been closed by the time
// admitPublish returns.
func (ch *channel) admitPublish() error {
	if ch.run.Polled { // the poller has already checked, in session.unblocked
		return nil
	}
	if err := ch.admit(); errors.Is(err, errClosed) || !ch.server.opts.Broker.Metadata.CutOff() {
		return err
	}
	if ch.awaitUnblocked(); ch.closing {
		return nil
	}
	return ch.admit()
}

// confirmed runs the handler of a method that names a queue, exchange or vhost. If the handler
// fails with NOT_FOUND or ACCESS_REFUSED, it has changed nothing, and is run again after the
// node has caught up with the cluster's metadata. The poller cannot wait for that, so on the
// poller the first result is final.
func (s *session) confirmed(handle func() error) (err error) {
	if s.run.Polled {
		return handle()
	}
	_, unconfirmed := s.server.opts.Broker.Lookup(func() bool {
		if err = handle(); err == nil {
			return true
		}
		c := exceptionOf(err).code
		return c != codeNotFound && c != codeAccessRefused
	})
	if unconfirmed != nil {
		return unconfirmed
	}
	return err
}

// Gone implements shard.Client.
func (s *session) Gone() bool { return s.gone != nil && s.gone() }

// Principal implements metadata.UserClient.
func (s *session) Principal() access.Principal { return s.principal }

var _ metadata.UserClient = (*session)(nil)
