package aws

import (
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
)

// Definitions keeps a cluster node from answering with stale definitions. *broker.Broker
// implements it and documents the methods.
type Definitions interface {
	AdmitRequest(gone func() bool) error
	AdmitChange(id record.ShardID, gone func() bool) error
	Lookup(find func() bool) (found bool, err error)
}

// admit holds a request back while the node is out of contact with its cluster, and refuses it if
// its client was shed.
func (x *exchange) admit() error {
	if err := x.call.Shed(); err != nil {
		return err
	}
	d := x.s.opts.Definitions
	if d == nil {
		return nil
	}
	x.call.definitions = d
	if err := d.AdmitRequest(x.call.Gone); err != nil {
		return ErrUnavailable.Say("%v", err)
	}
	return nil
}

// Shed returns ErrUnavailable if the node has shed the client, which also cancels Call.Context, and
// otherwise nil. An operation that waits for messages ends with this error.
func (c *Call) Shed() error {
	if why := listen.ShedCause(c.Context); why != nil {
		return ErrUnavailable.Say("%v", why)
	}
	return nil
}

// Gone reports whether the client has disconnected. It implements shard.Client.
func (c *Call) Gone() bool {
	if c.exchange == nil {
		return c.Client != nil && c.Client.Gone()
	}
	return listen.Abandoned(c.exchange.r)
}

// AdmitChange waits until a shard's leader responds. It fails with ErrUnavailable if the leader
// does not respond, or if the client disconnects during the wait. Only the request's own
// goroutine may call it.
func (c *Call) AdmitChange(id record.ShardID) error {
	if c.exchange == nil || c.exchange.s.opts.Definitions == nil {
		return nil
	}
	if err := c.exchange.s.opts.Definitions.AdmitChange(id, c.Gone); err != nil {
		c.unconfirmed = err
		return ErrUnavailable.Say("%v", err)
	}
	return nil
}

// Find calls the given function, which looks up a queue, stream, access key or permission. If
// the lookup fails, Find repeats it after the node has caught up with its cluster. If catching
// up fails, the client receives ServiceUnavailable, whichever error the operation returns. Only
// the request's own goroutine may call Find.
func (c *Call) Find(find func() bool) bool {
	if c.definitions == nil {
		return find()
	}
	found, err := c.definitions.Lookup(find)
	if !found {
		c.definitions, c.unconfirmed = nil, err // catch up with the cluster at most once per request
	}
	return found
}

// confirmed returns err, or ErrUnavailable if err may be due to outdated definitions.
func (c *Call) confirmed(err error) error {
	if err != nil && c.unconfirmed != nil {
		return ErrUnavailable.Say("%v", c.unconfirmed)
	}
	return err
}

// Unconfirmed returns ErrUnavailable if a lookup failed that may have seen outdated definitions, and
// otherwise nil. It is for operations that succeed when their object does not exist.
func (c *Call) Unconfirmed() error { return c.confirmed(c.unconfirmed) }
