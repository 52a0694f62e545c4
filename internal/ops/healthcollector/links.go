package healthcollector

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

// linksOf returns the links of one component in all vhosts.
func (c *round) linksOf(component string) ([]ops.LinkStatus, error) {
	if !slices.ContainsFunc(c.broker.Metadata.Parameters(), func(p metadata.Parameter) bool { return p.Component == component }) {
		return nil, nil
	}
	all, err := c.links()
	return slices.DeleteFunc(slices.Clone(all), func(l ops.LinkStatus) bool { return l.Component != component }), err
}

func summarizeLinks(links []ops.LinkStatus) string {
	paused := 0
	for i := range links {
		if links[i].Paused {
			paused++
		}
	}
	return fmt.Sprintf("%d running, %d paused", len(links)-paused, paused)
}

// observeShovels adds the shovels that move no messages, unless they are paused.
func observeShovels(_ context.Context, c *round) (string, error) {
	links, err := c.linksOf(shovel.Component)
	if err != nil {
		return "", fmt.Errorf("checking shovels: %w", err)
	}
	for i := range links {
		if l := &links[i]; l.Problem() != "" {
			c.add(health.LinkStopped, health.Object{Kind: health.Shovel, Vhost: l.Vhost, Name: l.Name}, "%q in vhost %q has stopped (%s)",
				l.Name, l.Vhost, l.Problem())
		}
	}
	return summarizeLinks(links), nil
}

// observeFederation adds the links that may not run, have failed, are blocked or have a warning.
func observeFederation(ctx context.Context, c *round) (string, error) {
	links, err := c.linksOf(federation.Upstream)
	refused := federation.Refused(ctx, c.broker)
	err = cmp.Or(err, ctx.Err())
	if err != nil && len(refused) == 0 {
		return "", fmt.Errorf("checking federation links: %w", err)
	}
	object := func(vhost, upstream string) health.Object {
		return health.Object{Kind: health.Upstream, Vhost: vhost, Name: upstream}
	}
	added := map[[4]string]bool{} // a refused link is terminated too
	add := func(name, vhost, upstream, reason string) {
		if key := [4]string{name, vhost, upstream, reason}; !added[key] {
			added[key] = true
			c.add(health.LinkStopped, object(vhost, upstream), "%q in vhost %q is not federated from %q (%s)", name, vhost, upstream, reason)
		}
	}
	for _, s := range refused {
		add(s.Name, s.Vhost, s.Upstream, s.Reason)
	}
	for i := range links {
		if l := &links[i]; l.Problem() != "" {
			add(l.Federated, l.Vhost, l.Name, l.Problem())
		} else if l.Warning != "" {
			c.add(health.LinkOutdated, object(l.Vhost, l.Name), "%q in vhost %q is federated from %q, but %s",
				l.Federated, l.Vhost, l.Name, l.Warning)
		}
	}
	return summarizeLinks(links), nil
}

func observeMirrors(ctx context.Context, c *round) (string, error) {
	all, err := mirrors.DescribeMirrors(ctx, c.node)
	if err != nil {
		return "", fmt.Errorf("checking mirrors: %w", err)
	}
	states, inactive := map[string]int{}, ""
	for _, m := range all {
		states[m.State]++
		c.mirror(m)
		if len(m.Jobs) > 0 {
			inactive += fmt.Sprintf("; %s keeps inactive copies of %s", m.Name, mirrors.ListJobs(m.Jobs))
		}
	}
	return fmt.Sprintf("%d running, %d paused, %d finished",
		states[apitypes.MirrorRunning], states[apitypes.MirrorPaused], states[apitypes.MirrorFinished]) + inactive, nil
}

func (c *round) mirror(m *apitypes.Mirror) {
	const forever = time.Duration(math.MaxInt64)
	o := health.Object{Kind: health.Mirror, Name: m.Name}
	behind := func(by time.Duration, format string, args ...any) {
		d := health.Delay{Condition: condition(health.MirrorBehind, o, format, args...), For: by}
		d.Amount = int64(by)
		c.Delays = append(c.Delays, d)
	}
	if len(m.Problems) > 0 {
		x := c.add(health.MirrorStopped, o, "%s: %s", m.Name, m.Problems[0])
		x.Amount, x.Evidence = math.MaxInt64, otherProblems(m.Problems)
	}
	if len(m.Jobs) > 0 && m.Switched {
		c.add(health.MirrorStopped, o, "%s: %s", m.Name, mirrors.UnstartedJobs(m.Name, m.Jobs)).Amount = math.MaxInt64 - 1
	}
	for _, s := range m.Skipped {
		c.add(health.MirrorStopped, o, "%s: %q is not copied: %s", m.Name, s.Topic, s.Reason)
	}
	switch i := m.Items; {
	case i == nil || m.State == apitypes.MirrorFinished:
	case i.Refused > 0:
		behind(forever, "%s: Redis strings and DynamoDB items: %s", m.Name, i)
	case i.At != nil:
		behind(time.Since(*i.At), "%s: Redis strings and DynamoDB items: %s", m.Name, i)
	}
	offsetsAge := forever
	if m.OffsetsAt != nil {
		offsetsAge = time.Since(*m.OffsetsAt)
	}
	for i := range m.Topics {
		t := &m.Topics[i]
		switch lag := time.Duration(t.LagMs) * time.Millisecond; {
		case t.LateRecords > 0, t.MissedTombstones && !t.Open():
			c.add(health.MirrorIncomplete, o, "%s: %q is %s: %s", m.Name, t.Name, t.State, t.Remark()).Amount = t.LateRecords
		case t.State == apitypes.TopicStopped:
			c.add(health.MirrorStopped, o, "%s: %q is %s: %s", m.Name, t.Name, t.State, t.Remark()).Amount = 1
		default:
			if !t.Open() {
				behind(lag, "%s: %q is %s behind", m.Name, t.Name, lag.Round(time.Second))
			}
			if m.State == apitypes.MirrorRunning && t.State == apitypes.TopicFollowing && t.Reason != "" {
				behind(offsetsAge, "%s: %q: %s", m.Name, t.Name, t.Reason)
			}
		}
	}
}
