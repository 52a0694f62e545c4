package api

import (
	"maps"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

// TestNoPageLeaves: what the server answers by HTTP beside RabbitMQ's API.
func TestNoPageLeaves(t *testing.T) {
	s := new(server.Server)
	has := append(slices.Collect(maps.Keys(pages(s))), slices.Collect(maps.Keys(definitions{s}.routes()))...)
	compat.Keep(t, "../../testkit/compat/http.txt", has, *rewrite)
}
