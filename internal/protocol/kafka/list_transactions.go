package kafka

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// ListTransactions, key 66, versions 0-2.
//
// Lists the transactional ids that this node coordinates and the caller may see,
// filtered by state, producer, transaction duration (version 1) and id pattern (version
// 2, KIP-1152).

func listTransactions(c *call, req *kmsg.ListTransactionsRequest) {
	resp := kmsg.NewPtrListTransactionsResponse()
	f := txnFilter{req: req}
	for _, name := range req.StateFilters {
		if p, ok := phaseOf(name); ok {
			f.phases = append(f.phases, p)
		} else if name != "PrepareEpochFence" { // a valid Kafka state, which Polylog never uses
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	if pattern := orEmpty(req.TransactionalIDPattern); pattern != "" {
		var err error
		if f.pattern, err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
			resp.ErrorCode = errInvalidRegularExpression
			c.reply(resp)
			return
		}
	}
	f.now = c.server.opts.Clock.Now().UnixMilli()
	c.server.opts.Broker.Groups.ListTransactions(func(found []txn.Description, err error) {
		resp.ErrorCode = c.listingCode(err)
		go c.listedTransactions(resp, &f, found) // may be slow; do not block the shard's loop
	})
}

// listedTransactions responds with the matching transactions, sorted by id.
func (c *call) listedTransactions(resp *kmsg.ListTransactionsResponse, f *txnFilter, found []txn.Description) {
	slices.SortFunc(found, func(a, b txn.Description) int { return strings.Compare(a.ID, b.ID) })
	for i := range found {
		d := &found[i]
		if !c.may(access.Describe, access.TransactionalID, d.ID) || !f.takes(d) {
			continue
		}
		s := kmsg.NewListTransactionsResponseTransactionState()
		s.TransactionalID, s.ProducerID, s.TransactionState = d.ID, d.Producer, d.Phase.String()
		resp.TransactionStates = append(resp.TransactionStates, s)
	}
	c.reply(resp)
}

// txnFilter holds a request's filters.
type txnFilter struct {
	req     *kmsg.ListTransactionsRequest
	phases  []txn.Phase
	pattern *regexp.Regexp // nil: any
	now     int64
}

func (f *txnFilter) takes(d *txn.Description) bool {
	long := f.req.DurationFilterMillis
	switch {
	case len(f.req.StateFilters) > 0 && !slices.Contains(f.phases, d.Phase):
	case len(f.req.ProducerIDFilters) > 0 && !slices.Contains(f.req.ProducerIDFilters, d.Producer):
	case f.req.Version >= 1 && long >= 0 && (d.Started < 0 || f.now-int64(d.Started) <= long):
	case f.pattern != nil && !f.pattern.MatchString(d.ID):
	default:
		return true
	}
	return false
}

// phaseOf returns the phase that Kafka calls name.
func phaseOf(name string) (txn.Phase, bool) {
	for p := txn.Empty; p <= txn.Dead; p++ {
		if p.String() == name {
			return p, true
		}
	}
	return 0, false
}
