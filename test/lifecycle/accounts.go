//go:build linux

package lifecycle

import (
	"errors"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// checkAccounts compares every node's counters with the judge's. The results in found must be exact.
func (w *world) checkAccounts(found map[string]judge.Table) (failed error) {
	for _, n := range w.nodes {
		account := func(path string) *judge.Account {
			var described struct{ Account *judge.Account }
			failed = errors.Join(failed, n.get(path, &described))
			return described.Account
		}
		for queue := range workers {
			err := w.accounts.CheckQueue(&w.ledger, queue, account("/v1/queues/"+queue))
			failed = errors.Join(failed, err)
		}
		for _, topic := range sourceTopics {
			err := judge.CheckTopic(topic, found["topic_"+topic].Rows, account("/v1/topics/"+topic))
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
