package tierstest

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestAMirrorWithGapsIsTiered(t *testing.T) {
	const records, stride = 200, 1000
	n := start(t, "a")
	p := n.CreateMirror(metadata.NewTopic{Name: "t", Config: []metadata.Config{{Name: "local.retention.bytes", Value: "50000"}}}).Partitions[0]
	for i := range record.Offset(records) {
		a := n.NextCopy(p, brokertest.Placed((i+1)*stride, brokertest.At(n.Clock.Now().UnixMilli(), strings.Repeat("x", recordBytes))))
		a.LogStart, a.End = stride/2, a.End+i%2
		if err := n.AppendAt(a); err != nil {
			t.Fatal(err)
		}
	}
	n.Advance(3 * time.Second)
	n.crash()
	n.Advance(3 * time.Second) // the local log start offset was not checkpointed
	p = n.partition("t")
	if p.Replica().LocalStart() < 100*stride {
		t.Fatalf("the local records start at %d", p.Replica().LocalStart())
	}
	for i := range records {
		if got := len(n.Values(p, record.Offset(i*stride+stride/2))); got != records-i {
			t.Fatalf("%d records follow the gap before record %d", got, i)
		}
	}
	if r := n.verify(); len(r.Missing)+len(r.Unknown) > 0 {
		t.Errorf("report %+v", r)
	}
}
