//go:build planted

package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

func TestPlantedRedirectToLagging(t *testing.T) {
	fault.Plant(fault.RedirectToLagging)
	t.Cleanup(func() { fault.Plant(fault.None) })
	wrong := readStateMistakes()
	if len(wrong) == 0 {
		t.Fatal("not caught")
	}
	t.Log(wrong)
}
