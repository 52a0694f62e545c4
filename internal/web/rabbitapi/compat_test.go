package rabbitapi

import (
	goflag "flag"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// TestNoRequestLeaves: no route that RabbitMQ's tools use is ever removed.
func TestNoRequestLeaves(t *testing.T) {
	var has []string
	for i := range routes {
		has = append(has, routes[i].pattern)
	}
	compat.Keep(t, "../../testkit/compat/management.txt", has, goflag.Lookup("rewrite").Value.String() == "true")
}
