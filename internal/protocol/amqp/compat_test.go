package amqp

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// TestNoMethodLeaves: what clients may send.
func TestNoMethodLeaves(t *testing.T) {
	var has []string
	for i := range methods {
		has = append(has, methods[i].id.String())
	}
	compat.Keep(t, "../../testkit/compat/amqp.txt", has, *rewrite)
}
