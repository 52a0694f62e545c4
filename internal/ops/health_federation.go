package ops

import (
	"context"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
)

// checkFederation reports the links that may not run. Unlike a link that has lost its upstream, they do not recover
// without an operator. Only the node that runs the links knows of an upstream's refusal.
func checkFederation(ctx context.Context, c *checkup) (status, message string) {
	refused := federation.Refused(ctx, c.node.Broker())
	if err := ctx.Err(); err != nil {
		return warning, "checking federation links: " + err.Error()
	}
	if links := c.node.Federation(); links != nil {
		for _, s := range links.Status() {
			if strings.Contains(s.Reason, "ACCESS_REFUSED") {
				refused = append(refused, s)
			}
		}
	}
	var found []finding
	for _, s := range refused {
		found = append(found, finding{text: fmt.Sprintf("%q in vhost %q is not federated from %q (%s)", s.Name, s.Vhost, s.Upstream, s.Reason)})
	}
	return summarize(found, "no link is refused")
}
