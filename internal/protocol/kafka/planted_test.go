//go:build planted

package kafka

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

func TestPlantedFollowerOutOfRange(t *testing.T) {
	fault.Plant(fault.FollowerOutOfRange)
	t.Cleanup(func() { fault.Plant(fault.None) })
	wrong := followerMistakes(t, true)
	if len(wrong) == 0 {
		t.Fatal("not caught")
	}
	t.Log(wrong)
}
