package crash

import (
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/sharework"
)

// TestKill9UnderAShareGroup: nothing acknowledged comes back, nothing is lost, no delivery
// count is given twice, and every dead letter arrives once.
func TestKill9UnderAShareGroup(t *testing.T) {
	rng, server := random(t), harness.Start(t)
	load := sharework.Start(t, server.Kafka())
	for range *rounds {
		load.Progress(fewest + rng.IntN(800))
		server.Kill()
		server.Restart()
	}
	load.End()
}
