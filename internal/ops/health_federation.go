package ops

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
)

// checkFederation reports the links that may not run. Unlike a link that has lost its upstream, they do not recover
// without an operator.
func checkFederation(ctx context.Context, c *checkup) (status, message string) {
	refused := federation.Refused(ctx, c.node.Broker())
	if err := ctx.Err(); err != nil {
		return warning, "checking federation links: " + err.Error()
	}
	var found []finding
	for _, s := range refused {
		found = append(found, finding{text: fmt.Sprintf("%q in vhost %q is not federated from %q (%s)", s.Name, s.Vhost, s.Upstream, s.Reason)})
	}
	return summarize(found, "no link is refused")
}
