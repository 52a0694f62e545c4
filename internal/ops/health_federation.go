package ops

import (
	"context"
	"fmt"
	"regexp"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
)

// linkRefusal matches the errors of a link that reconnecting does not resolve.
var linkRefusal = regexp.MustCompile("ACCESS_REFUSED|PRECONDITION_FAILED|FRAME_ERROR|frame too large")

// checkFederation reports the links that may not run, or that a server or a full queue refuses. Only the node that runs
// the links knows of the latter.
func checkFederation(ctx context.Context, c *checkup) (status, message string) {
	refused := federation.Refused(ctx, c.node.Broker())
	if err := ctx.Err(); err != nil {
		return warning, "checking federation links: " + err.Error()
	}
	if links := c.node.Federation(); links != nil {
		for _, s := range links.Status() {
			if linkRefusal.MatchString(s.Reason) || s.State == link.Blocked && s.Reason != "" {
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
