package peer

import "testing"

func TestMappedBytesCountsOnlyTheServersFiles(t *testing.T) {
	const smaps = `00400000-00800000 r-xp 00000000 fe:00 11 /scratch/polylog
Rss:                 500 kB
7f0000000000-7f0004000000 r--s 00000000 fe:00 12     /scratch/node/data/wal/000001.wal
Size:              65536 kB
Rss:                2048 kB
VmFlags: rd sh
7f0004000000-7f0008000000 rw-p 00000000 00:00 0
Rss:                4096 kB
`
	if got := mappedBytes(smaps, "/scratch/node"); got != 2<<20 {
		t.Errorf("got %d bytes, want %d", got, 2<<20)
	}
}
