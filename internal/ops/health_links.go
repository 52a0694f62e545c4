package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// linksOf returns the links of one component in all vhosts.
func (c *checkup) linksOf(component string) ([]LinkStatus, error) {
	if !slices.ContainsFunc(c.node.Broker().Metadata.Parameters(), func(p metadata.Parameter) bool { return p.Component == component }) {
		return nil, nil
	}
	all, err := c.links()
	return slices.DeleteFunc(slices.Clone(all), func(l LinkStatus) bool { return l.Component != component }), err
}

// describeLinks returns the message of a check without findings.
func describeLinks(links []LinkStatus) string {
	paused := 0
	for i := range links {
		if links[i].Paused {
			paused++
		}
	}
	return fmt.Sprintf("%d running, %d paused", len(links)-paused, paused)
}

// checkShovels warns of the shovels that move no messages, unless they are paused.
func checkShovels(_ context.Context, c *checkup) report {
	links, err := c.linksOf(shovel.Component)
	if err != nil {
		return reportWarning("checking shovels: %v", err)
	}
	var found []finding
	for i := range links {
		if l := &links[i]; l.Problem() != "" {
			found = append(found, finding{harm: stoppedFlow, text: fmt.Sprintf("%q in vhost %q has stopped (%s)", l.Name, l.Vhost, l.Problem())})
		}
	}
	return reportFindings(found, describeLinks(links))
}

// checkFederation warns of the links that may not run, have failed, are blocked or have a warning.
func checkFederation(ctx context.Context, c *checkup) report {
	links, err := c.linksOf(federation.Upstream)
	refused := federation.Refused(ctx, c.node.Broker())
	if err = cmp.Or(err, ctx.Err()); err != nil && len(refused) == 0 {
		return reportWarning("checking federation links: %v", err)
	}
	var found []finding
	add := func(name, vhost, upstream, reason string) {
		f := finding{harm: stoppedFlow, text: fmt.Sprintf("%q in vhost %q is not federated from %q (%s)", name, vhost, upstream, reason)}
		if !slices.Contains(found, f) { // a refused link is terminated too
			found = append(found, f)
		}
	}
	for _, s := range refused {
		add(s.Name, s.Vhost, s.Upstream, s.Reason)
	}
	for i := range links {
		if l := &links[i]; l.Problem() != "" {
			add(l.Federated, l.Vhost, l.Name, l.Problem())
		} else if l.Warning != "" {
			found = append(found, finding{harm: lagging, text: fmt.Sprintf("%q in vhost %q is federated from %q, but %s", l.Federated, l.Vhost, l.Name, l.Warning)})
		}
	}
	return reportFindings(found, describeLinks(links))
}
