package cluster

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

func TestAGatewaySaysThatItIsOne(t *testing.T) {
	t.Parallel()
	first := harness.Start(t, "--cluster-listen", harness.Reserve(t), "--data-shards", "1")
	gateway := join(t, invite(t, first), "--cluster-gateway")
	if strings.Contains(first.Welcome, "is a gateway") || !strings.Contains(gateway.Welcome, "Node 2 is a gateway") {
		t.Errorf("the first node prints\n%sand the gateway\n%s", first.Welcome, gateway.Welcome)
	}
}
