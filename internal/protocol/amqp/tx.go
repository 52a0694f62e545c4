package amqp

import "github.com/polylog-mq/polylog/internal/protocol/amqp/wire"

// The classes tx and confirm. A channel can use only one of them.

func txSelect(ch *channel, _ *wire.TxSelect) error {
	return ch.answer(ch.EnableTransactions(), false, &wire.TxSelectOk{})
}

func txCommit(ch *channel, _ *wire.TxCommit) error {
	return ch.answer(ch.Commit(), false, &wire.TxCommitOk{})
}

func txRollback(ch *channel, _ *wire.TxRollback) error {
	return ch.answer(ch.Rollback(), false, &wire.TxRollbackOk{})
}

func confirmSelect(ch *channel, m *wire.ConfirmSelect) error {
	return ch.answer(ch.EnableConfirms(), m.NoWait, &wire.ConfirmSelectOk{})
}
