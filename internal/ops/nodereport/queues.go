package nodereport

import (
	"cmp"
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

// maxListed bounds each list of connections, hosts or queues.
const maxListed = 30

// largest returns the rows with the highest sizes above 0, the highest first.
func largest[T any](rows []T, size func(T) int64) []T {
	rows = slices.DeleteFunc(append([]T{}, rows...), func(row T) bool { return size(row) <= 0 })
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(size(b), size(a)) })
	return rows[:min(len(rows), maxListed)]
}

type queueRow struct {
	Vhost     string `json:"vhost"`
	Name      string `json:"name"`
	Bytes     int64  `json:"bytes"`
	Ready     int64  `json:"ready"`
	InFlight  int64  `json:"inFlight"`
	Delayed   int64  `json:"delayed"`
	Consumers int64  `json:"consumers"`
}

// queues lists the largest queues by this node's latest figures, without waiting for any shard.
func (r *reporter) queues(_ context.Context, p *diagnostics.Part) error {
	b := r.node.Broker()
	var rows []queueRow
	for vhost := range b.Metadata.Tenants() {
		for q := range b.ListQueues(vhost) {
			s := q.Stats()
			rows = append(rows, queueRow{vhost, q.Name(), s.Bytes, s.Ready, s.Unacked, s.Scheduled, s.Consumers})
		}
	}
	p.AddJSON("queues.json", map[string]any{
		"mostBytes":             largest(rows, func(q queueRow) int64 { return q.Bytes }),
		"mostInFlightOrDelayed": largest(rows, func(q queueRow) int64 { return q.InFlight + q.Delayed }),
		"mostReady":             largest(rows, func(q queueRow) int64 { return q.Ready }),
		"queues":                len(rows),
	})
	return nil
}
