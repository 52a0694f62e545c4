package queues

// A client that withdraws credit may still get the deliveries in transit. Its own balance is then negative,
// and its next grant only makes up for that. A local dispatcher counts the same way. A remote leader cannot,
// because negative credit means unlimited to it, so the consumer's node keeps the difference as a debt.
// Without that, each grant that makes up for a delivery would bring the next one.

// changeCredit adds n to the credit, unless that is unlimited. A client that calls Limit starts its own
// count anew, and so never has a debt.
func (c *Consumer) changeCredit(n int64) {
	if c.credit < 0 {
		return
	}
	if c.dispatcher == nil && !c.limited {
		c.debt += max(-(c.credit + n), 0)
	}
	c.credit = max(c.credit+n, 0)
}

// repay uses a grant to lower the debt, and returns the rest.
func (c *Consumer) repay(n int64) int64 {
	paid := min(c.debt, max(n, 0))
	c.debt -= paid
	return n - paid
}
