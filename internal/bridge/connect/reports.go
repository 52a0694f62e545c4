package connect

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// WriteReport implements plugin.ReportingTask.
func (s *sinkRun) WriteReport(ctx context.Context, r *plugin.Record) error {
	to, err := s.target(ctx, r.Topic)
	if err != nil {
		return err
	}
	c := &s.open
	for _, h := range r.Headers {
		c.headers = append(c.headers, header{c.keep(data.String(h.Name).Bytes()), c.keep(h.Value.Bytes())})
	}
	c.list = append(c.list, change{
		index:   -1,
		target:  to,
		key:     c.keep(r.Key.Value.Bytes()),
		value:   c.keep(r.Value.Value.Bytes()),
		headers: len(r.Headers),
	})
	return nil
}

// checkReports refuses the topics that a plugin.Reporter could not write, or would read again.
func (s *Service) checkReports(ctx context.Context, u *setup, owner access.Principal, tenant string, config rest.Config) {
	reporter, is := u.connector.(plugin.Reporter)
	if !is {
		return
	}
	subscribed, _ := subscriptionOf(config) // setUp has checked it
	topics := reporter.ReportTopics()
	for _, setting := range slices.Sorted(maps.Keys(topics)) {
		name := topics[setting]
		if subscribed.matches(name) {
			u.refuse(setting, "must not be a topic that the connector reads")
		}
		u.refuseIf(setting, cmp.Or(s.authorize(owner, tenant, access.Produce, name), s.checkNewTopic(ctx, u.newTopic(tenant, name))))
	}
}
