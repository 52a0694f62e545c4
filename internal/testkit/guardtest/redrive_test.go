package guardtest

import (
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A redrive that ends while its node is cut off switches the queue's drain off after the cut, and does not fail.
func TestARedriveEndsOnceTheMajorityReturns(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	c.define("PUT /v1/queues/from", `{"durable":true}`)
	c.define("PUT /v1/queues/to", `{"durable":true}`)
	for range 2 * int(patience.Seconds()) { // at one a second, the drain outlasts the test
		c.seed("from", testRecord("plain"))
	}
	operator, err := ops.NewOperator(c.Server, access.Principal{Loopback: true}, "")
	if err != nil {
		t.Fatal(err)
	}
	redrive, err := operator.StartOperation(t.Context(), "from", &ops.OperationSpec{Redrive: apitypes.Redrive{To: "to", Rate: 1}})
	if err != nil {
		t.Fatal(err)
	}
	latest := func() apitypes.Operation {
		all, _ := operator.Operations(t.Context())
		return all[0]
	}
	c.until("a message is moved", func() bool { return latest().Done > 0 })
	id, from := latest().ID, c.Broker().Queue("", "from")

	heal := sync.OnceFunc(c.network.Unlock)
	c.network.Lock()
	defer heal()
	c.until("the queue is unavailable", func() bool { return from.Partition().CheckAvailable() != nil })
	if err := operator.SetOperationState(t.Context(), id, apitypes.OperationStopped); err != nil {
		t.Fatal(err)
	}
	heal()
	<-redrive.Ended()
	if got, drain := latest(), from.OwnSettings().Drain; got.State != apitypes.OperationStopped || drain.Below != 0 {
		t.Errorf("the redrive is %s (%s), and the queue has the drain %+v", got.State, got.Error, drain)
	}
}
