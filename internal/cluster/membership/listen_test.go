package membership

import (
	"net/netip"
	"testing"
)

func TestOwnSeed(t *testing.T) {
	seeds := []string{"192.0.2.1:7633", "localhost:7634", "localhost:7633", "192.0.2.3:7635"}
	for bound, want := range map[string]string{
		"[::]:7633":      "localhost:7633",
		"0.0.0.0:7634":   "localhost:7634",
		"127.0.0.1:7633": "localhost:7633",
		"192.0.2.1:7633": "192.0.2.1:7633",
		"192.0.2.2:7633": "",
		"[::]:7635":      "",
	} {
		if got := ownSeed(t.Context(), seeds, netip.MustParseAddrPort(bound)); got != want {
			t.Errorf("a node on %s is %q, want %q", bound, got, want)
		}
	}
}
