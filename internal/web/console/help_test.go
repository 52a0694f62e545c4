package console

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/health"
)

func TestEveryPageHasHelp(t *testing.T) {
	for page := range templates() {
		if helpPages[page] == "" {
			t.Errorf("add the page %s to helpPages", page)
		}
	}
	for page := range helpPages {
		if templates()[page] == nil {
			t.Errorf("helpPages has %s, which is no page", page)
		}
	}
}

func TestNextStepLinksToItsPage(t *testing.T) {
	for remedy, want := range map[string]string{
		"Follow 'polylog manual operate/damage'.":               "manual/operate/damage.html",
		"See 'polylog manual operate/recovery#reused-offsets'.": "manual/operate/recovery.html#reused-offsets",
		"Run 'polylog health'.":                                 "",
	} {
		if got := (&finding{Finding: &health.Finding{Remedy: remedy}}).Guide(); got != want {
			t.Errorf("%q links to %q, want %q", remedy, got, want)
		}
	}
}
