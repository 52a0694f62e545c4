package console

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	stored "github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestReasonFromAnAnnotation(t *testing.T) {
	var r record.Record
	r.Headers.Add(record.HeaderAMQPAnnotations, stored.EncodeAnnotations(field.Table(nil).AppendString("x-opt-reason", "card declined"), nil))
	if why, _ := reasonOf(&r, []apitypes.Hop{{Reason: "rejected"}}); why != "card declined" {
		t.Errorf("the reason is %q", why)
	}
}
