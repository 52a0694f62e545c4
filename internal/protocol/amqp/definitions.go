package amqp

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
)

// This file keeps a node of a cluster from answering by outdated definitions, and from
// carrying out methods that their clients gave up while it was frozen or cut off.

// admit is Broker.AdmitRequest for this connection. It returns errClosed if the client has gone.
func (s *session) admit() error {
	b := s.server.opts.Broker
	if !b.Interrupted() {
		return nil
	}
	s.endQuiet()
	err := b.AdmitRequest(s.hungUp)
	if errors.Is(err, broker.ErrAbandoned) {
		return errClosed
	}
	return err
}

// admitPublish is admit for a publisher, which is blocked rather than refused while there is
// no majority. The channel may be closed when it returns.
func (ch *channel) admitPublish() error {
	if ch.run.Polled { // the poller has checked; see unblocked
		return nil
	}
	if err := ch.admit(); errors.Is(err, errClosed) || !ch.server.opts.Broker.CutOff() {
		return err
	}
	if ch.awaitUnblocked(); ch.closing {
		return nil
	}
	return ch.admit()
}

// confirmed runs the handler of a method that names a queue, exchange or vhost. If that is
// missing or forbidden, which leaves everything unchanged, it runs the handler again after
// the metadata barrier. The poller cannot wait for that, and gets the first result.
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
