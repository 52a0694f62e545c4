package amqp

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// No method that clients could send in a release is removed.
func TestNoMethodLeaves(t *testing.T) {
	var has []string
	for i := range methods {
		has = append(has, methods[i].id.String())
	}
	compat.Keep(t, "../../testkit/compat/amqp.txt", has, *rewrite)
}
