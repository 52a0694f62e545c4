package sns

import "github.com/polylog-mq/polylog/internal/state/route"

// SubscribeWithoutAuthor stores a subscription as the releases before 1.0.0 did.
func (x *Service) SubscribeWithoutAuthor(t *Topic, queue string, attributes map[string]string, done func(error)) {
	cmd := &route.Subscribe{Ends: route.Ends{Source: t.Name, Destination: queue, Arguments: route.Table(nil).WithSNSAttributes(attributes)}}
	x.alterRoute(nil, func() (route.Command, error) { return cmd, nil }, done)
}

// NotifyWithoutClaim publishes to a FIFO topic whose scope is Topic as the releases before 1.0.0 did.
func (x *Service) NotifyWithoutClaim(t *Topic, n *Notification, done func(Notified, error)) {
	o, err := x.selectTargets(t.Exchange, n)
	if err != nil {
		done(Notified{}, err)
		return
	}
	o.dedupKey = deduplicationKey(t.Exchange, nil, n.Deduplication)
	o.publish(done)
}
