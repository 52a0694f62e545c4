package connect

import (
	"flag"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

var rewrite = flag.Bool("rewrite", false, "add new routes to the promised ones")

func TestNoRouteIsRemoved(t *testing.T) {
	var has []string
	for _, r := range Routes() {
		has = append(has, r.Method+" "+r.Path)
	}
	compat.Keep(t, "../../testkit/compat/connect.txt", has, *rewrite)
}
