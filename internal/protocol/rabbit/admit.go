package rabbit

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// This file keeps a cluster node from answering with stale definitions, and from executing
// requests that clients abandoned while the node was frozen or partitioned.

// admit calls Broker.AdmitRequest, which holds a request back while the node is out of contact
// with its cluster. It returns ErrClosed if the client has disconnected.
func (s *Client) admit() error {
	b := s.server.opts.Broker
	if !b.Metadata.Interrupted() {
		return nil
	}
	s.endQuiet()
	err := b.AdmitRequest(s.hungUp)
	if errors.Is(err, broker.ErrAbandoned) {
		return ErrClosed
	}
	return err
}

// admitChange calls Broker.AdmitChange, which waits until the shard's leader responds. It
// returns ErrClosed if the client has disconnected.
func (s *Client) admitChange(id record.ShardID) error {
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
		return ErrClosed
	}
	return err
}

// Request runs the handler of a request that names a queue or exchange; see Client.confirmed.
// changes is set if it deletes, binds or unbinds. Declarations do not set it, since clients repeat
// them often and they rarely change anything.
func (s *Client) Request(changes bool, handle func() error) error {
	err := s.admit()
	if err == nil && changes {
		err = s.admitChange(record.MetadataShard)
	}
	if err != nil {
		return err
	}
	return s.confirmed(handle)
}

// admitPublish is like Client.admit, but while the cluster has no majority it blocks the
// publisher instead of refusing the message. The channel may have been closed by the time
// admitPublish returns.
func (ch *Channel) admitPublish() error {
	if ch.run.Polled { // the poller has already checked, in Client.unblocked
		return nil
	}
	if err := ch.admit(); errors.Is(err, ErrClosed) || !ch.server.opts.Broker.Metadata.CutOff() {
		return err
	}
	ch.awaitUnblocked()
	if ch.closing {
		return nil
	}
	return ch.admit()
}

// confirmed runs the handler of a request that names a queue, exchange or vhost. If the handler
// fails with NOT_FOUND or ACCESS_REFUSED, it has changed nothing, and is run again after the
// node has caught up with the cluster's metadata. The poller cannot wait for that, so on the
// poller the first result is final.
func (s *Client) confirmed(handle func() error) (err error) {
	if s.run.Polled {
		return handle()
	}
	_, unconfirmed := s.server.opts.Broker.Lookup(func() bool {
		err = handle()
		if err == nil {
			return true
		}
		c := refusal.Of(err).Code
		return c != refusal.NotFound && c != refusal.AccessRefused
	})
	if unconfirmed != nil {
		return unconfirmed
	}
	return err
}

// Gone implements shard.Client.
func (s *Client) Gone() bool { return s.gone != nil && s.gone() }

// Principal implements metadata.UserClient.
func (s *Client) Principal() access.Principal { return s.principal }

var _ metadata.UserClient = (*Client)(nil)
