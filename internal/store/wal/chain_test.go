package wal

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file's chained checksum equals the checksum of all its bodies, whether or not the bodies'
// checksums were precomputed.
func TestChainIsTheChecksumOfBodies(t *testing.T) {
	l, _ := open(t, testOptions(vfs.NewMem(), 1))
	defer l.Close()
	chain := l.w.salt
	for i, n := range []int{10, sumAhead - 1, sumAhead, sumAhead + 1, 20_000, 0} {
		body := make([]byte, n)
		rngReader{newRNG(uint64(i))}.Read(body)
		write(t, l, Frame{Kind: KindEntry, Group: 1, Index: 1, Body: body})
		chain = checksum(chain, body)
		if l.w.chain != chain {
			t.Fatalf("the chain behind %d bytes is %08x, want %08x", n, l.w.chain, chain)
		}
	}
}
