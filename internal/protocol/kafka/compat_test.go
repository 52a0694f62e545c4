package kafka

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// No released version of any operation is removed.
func TestNoVersionLeaves(t *testing.T) {
	var has []string
	for i := range apis {
		for v := apis[i].served.min; v <= apis[i].served.max; v++ {
			has = append(has, fmt.Sprintf("%d %s %d", apis[i].key, apis[i].name, v))
		}
	}
	compat.Keep(t, "../../testkit/compat/kafka.txt", has, *rewrite)
}
