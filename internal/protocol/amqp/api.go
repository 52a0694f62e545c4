package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// methodRow is a row of the table of methods that clients send.
type methodRow struct {
	id wire.ID
	// during is the connection phase in which a client may send this connection-class method.
	during phase
	// needs lists the required permissions, each of which the handler checks through
	// package rabbit. Empty means unrestricted.
	needs []permission
	// The connection field handles the method on channel 0, and the channel field handles it on
	// all other channels. If the applicable handler is nil, the method is refused.
	connection func(*session, []byte) error
	channel    func(*channel, []byte) error
}

// anyPhase marks a method that is valid in every phase.
const anyPhase phase = 255

// permission is an action on a type of resource. Queues have the resource type Topic.
type permission struct {
	action access.Action
	on     access.Type
}

// methods lists the methods that clients send, ordered by id.
var methods = []methodRow{
	{id: wire.IDConnectionStartOk, during: starting, connection: onConnection(connectionStartOk)},
	{id: wire.IDConnectionTuneOk, during: tuning, connection: onConnection(connectionTuneOk)},
	{id: wire.IDConnectionOpen, during: opening, connection: onConnection(connectionOpen)},
	{id: wire.IDConnectionClose, during: anyPhase, connection: onConnection(connectionClose)},
	{id: wire.IDConnectionCloseOk, during: running, connection: onConnection(connectionCloseOk)},
	{id: wire.IDConnectionUpdateSecret, during: running, connection: onConnection(connectionUpdateSecret)},

	{id: wire.IDChannelOpen, channel: nil},
	{id: wire.IDChannelFlow, channel: on(channelFlow)},
	{id: wire.IDChannelFlowOk, channel: on(channelFlowOk)},
	{id: wire.IDChannelClose, channel: on(channelClose)},
	{id: wire.IDChannelCloseOk, channel: on(channelCloseOk)},

	{id: wire.IDAccessRequest, channel: on(accessRequest)},

	{
		id: wire.IDExchangeDeclare, channel: on(exchangeDeclare),
		needs: []permission{
			{access.Create, access.Exchange},
			{access.Describe, access.Exchange},
			{access.Consume, access.Exchange},
			{access.Produce, access.Exchange},
		},
	},
	{id: wire.IDExchangeDelete, needs: []permission{{access.Delete, access.Exchange}}, channel: on(exchangeDelete)},
	{
		id: wire.IDExchangeBind, channel: on(exchangeBind),
		needs: []permission{{access.Produce, access.Exchange}, {access.Consume, access.Exchange}},
	},
	{
		id: wire.IDExchangeUnbind, channel: on(exchangeUnbind),
		needs: []permission{{access.Produce, access.Exchange}, {access.Consume, access.Exchange}},
	},

	{
		id: wire.IDQueueDeclare, channel: on(queueDeclare),
		needs: []permission{
			{access.Create, access.Topic}, {access.Describe, access.Topic}, {access.Consume, access.Topic}, {access.Produce, access.Exchange},
		},
	},
	{
		id: wire.IDQueueBind, channel: on(queueBind),
		needs: []permission{{access.Produce, access.Topic}, {access.Consume, access.Exchange}},
	},
	{id: wire.IDQueuePurge, needs: []permission{{access.Consume, access.Topic}}, channel: on(queuePurge)},
	{id: wire.IDQueueDelete, needs: []permission{{access.Delete, access.Topic}}, channel: on(queueDelete)},
	{
		id: wire.IDQueueUnbind, channel: on(queueUnbind),
		needs: []permission{{access.Produce, access.Topic}, {access.Consume, access.Exchange}},
	},

	{id: wire.IDBasicQos, channel: on(basicQos)},
	{id: wire.IDBasicConsume, needs: []permission{{access.Consume, access.Topic}}, channel: on(basicConsume)},
	{id: wire.IDBasicCancel, channel: on(basicCancel)},
	{id: wire.IDBasicCancelOk, channel: on(basicCancelOk)},
	{id: wire.IDBasicPublish, needs: []permission{{access.Produce, access.Exchange}}, channel: (*channel).basicPublish},
	{id: wire.IDBasicGet, needs: []permission{{access.Consume, access.Topic}}, channel: on(basicGet)},
	{id: wire.IDBasicAck, channel: basicAck},
	{id: wire.IDBasicReject, channel: on(basicReject)},
	{id: wire.IDBasicRecoverAsync, channel: on(basicRecoverAsync)},
	{id: wire.IDBasicRecover, channel: on(basicRecover)},
	{id: wire.IDBasicNack, channel: on(basicNack)},

	{id: wire.IDConfirmSelect, channel: on(confirmSelect)},

	{id: wire.IDTxSelect, channel: on(txSelect)},
	{id: wire.IDTxCommit, channel: on(txCommit)},
	{id: wire.IDTxRollback, channel: on(txRollback)},
}

// The function on adapts fn, which takes a decoded method, to a channel handler. The method's
// byte slices alias the frame.
func on[T any, M interface {
	*T
	wire.Method
}](fn func(*channel, M) error) func(*channel, []byte) error {
	return func(ch *channel, args []byte) error {
		m := M(new(T))
		if err := wire.Parse(m, args); err != nil {
			return err
		}
		return fn(ch, m)
	}
}

// onConnection is like the function on, for the methods of channel 0.
func onConnection[T any, M interface {
	*T
	wire.Method
}](fn func(*session, M) error) func(*session, []byte) error {
	return func(s *session, args []byte) error {
		m := M(new(T))
		if err := wire.Parse(m, args); err != nil {
			return err
		}
		return fn(s, m)
	}
}

// methodTable indexes the rows by method id.
type methodTable struct {
	byID map[wire.ID]*methodRow
}

func newTable(rows []methodRow) *methodTable {
	t := &methodTable{byID: make(map[wire.ID]*methodRow, len(rows))}
	for i := range rows {
		t.byID[rows[i].id] = &rows[i]
	}
	return t
}

// lookup returns the row of a method, nil if clients do not send it.
func (t *methodTable) lookup(id wire.ID) *methodRow { return t.byID[id] }
