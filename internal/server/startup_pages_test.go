package server

import (
	"fmt"
	"slices"
	"testing"
)

func TestOnlyUnchangedPagesOfTheExecutableAreUnmapped(t *testing.T) {
	mapping := func(head string, anonymous, swap int) string {
		return fmt.Sprintf("%s\nRss: 900 kB\nAnonymous: %d kB\nSwap: %d kB\nVmFlags: rd mr\n", head, anonymous, swap)
	}
	smaps := mapping("1000-2000 r-xp 00000000 fe:00 77    /my apps/polylog", 0, 0) +
		mapping("2000-3000 r--p 00001000 fe:00 77    /my apps/polylog", 0, 0) +
		mapping("3000-4000 r--p 00002000 fe:00 77    /my apps/polylog", 4, 0) + // relocated
		mapping("4000-5000 r--p 00003000 fe:00 77    /my apps/polylog", 0, 4) + // relocated, then swapped out
		mapping("5000-6000 rw-p 00004000 fe:00 77    /my apps/polylog", 0, 0) +
		mapping("6000-7000 r--p 00000000 00:00 0", 0, 0) +
		mapping("7000-8000 r-xp 00000000 fe:00 78    /lib/libc.so.6", 0, 0)
	want := []addressRange{{0x1000, 0x2000}, {0x2000, 0x3000}}
	if got := unchangedMappings(smaps, "/my apps/polylog"); !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}
