package egress

import (
	"net/netip"
	"strings"
	"testing"
)

// Only a blank text allows every host, and a list allows exactly what one of its entries allows.
func FuzzAllowList(f *testing.F) {
	f.Add("a.example, *.B.example., 198.51.100.0/24, ::ffff:192.0.2.2", "x.b.example")
	f.Fuzz(func(t *testing.T, text, host string) {
		list, err := ParseAllowList(text)
		if err != nil || strings.TrimSpace(text) == "" {
			return
		}
		ip, want := netip.MustParseAddr("192.0.2.1"), false
		for entry := range strings.SplitSeq(text, ",") {
			one, _ := ParseAllowList(entry)
			want = want || one.allows(host, ip)
		}
		if list.allows(host, ip) != want || list.allows("", netip.Addr{}) {
			t.Errorf("the list is %v; its entries allow the host: %v", list, want)
		}
	})
}
