package wire

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestElementsOfAllArraysAreCounted(t *testing.T) {
	for extra, fits := range []bool{true, false} {
		req := kmsg.OffsetFetchRequest{Version: 5, Topics: []kmsg.OffsetFetchRequestTopic{
			{Partitions: make([]int32, maxElements/2)}, {Partitions: make([]int32, maxElements/2-2+extra)},
		}}
		if err := Check(req.Key(), req.Version, req.AppendTo(nil)); (err == nil) != fits {
			t.Errorf("%d elements: %v", maxElements+extra, err)
		}
	}
}
