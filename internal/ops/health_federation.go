package ops

import (
	"context"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
)

// checkFederation reports the links that may not run, or that a server or a full queue refuses. Only the node that runs
// the links knows of the latter.
func checkFederation(ctx context.Context, c *checkup) (status, message string) {
	refused := federation.Refused(ctx, c.node.Broker())
	if err := ctx.Err(); err != nil {
		return warning, "checking federation links: " + err.Error()
	}
	if links := c.node.Federation(); links != nil {
		for _, s := range links.Status() {
			if strings.Contains(s.Reason, "ACCESS_REFUSED") || strings.Contains(s.Reason, "PRECONDITION_FAILED") || s.State == link.Blocked && s.Reason != "" {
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
