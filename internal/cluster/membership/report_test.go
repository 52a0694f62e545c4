package membership

import (
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

func fullReport() *report {
	return &report{
		Version: "v", Level: 2, Uptime: 3, Stalled: 4000, DiskUsed: 5, DiskTotal: 6, Manual: true, Reaches: nodeIDs{1, 3},
		Verdict:    fitness.CrashLoop - 1,
		upgrade:    upgrade{7, 8, 9},
		divergence: divergence{nodeIDs{4}, nodeIDs{5}, []transport.Outsider{{Node: 6, Address: "a:1"}}},
		WriteTime:  16, Loads: map[record.ShardID]load{2: {17, 18, 19, 20, []partitionSum{{21, 22}}}},
		UnreadableGroups: []record.ShardID{0, 2},
		Copied:           map[record.ShardID]uint64{3: 10, 4: 11},
		Leads:            map[record.ShardID]led{0: {}, 2: {nodeIDs{3, 1}, 12, 13, 14, replicas{15, nodeIDs{1, 2, 3}, nodeIDs{4}, true}}},
	}
}

func TestReportsArriveWhole(t *testing.T) {
	want := fullReport()
	if got, err := decodeReport(want.encode()[1:]); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}

// The previous release refuses a report with any further byte.
func TestOnlyNewReasonsLengthenAReport(t *testing.T) {
	fit := len((&report{}).encode())
	for reason := fitness.Draining; reason < fitness.CrashLoop; reason <<= 1 {
		r := &report{Verdict: reason}
		if reason == fitness.StalledDisk {
			r.Stalled = fitness.StallLimit.Milliseconds()
		} else if longer := len(r.encode()) > fit; longer == reason.Has(flaggedReasons) {
			t.Errorf("reason %#x: the report is longer: %v", uint32(reason), longer)
		}
		if got, err := decodeReport(r.encode()[1:]); err != nil || got.Verdict != reason {
			t.Errorf("reason %#x is read back as %+v, %v", uint32(reason), got, err)
		}
	}
}

func FuzzReport(f *testing.F) {
	f.Add(fullReport().encode()[1:])
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := decodeReport(body)
		if err != nil {
			return
		}
		if again, err := decodeReport(r.encode()[1:]); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v is read back as %+v, %v", r, again, err)
		}
	})
}

func TestDiskShare(t *testing.T) {
	replicas := []broker.ReplicaInfo{{Bytes: 30}, {Copied: 10}}
	for _, c := range []struct {
		name        string
		disk        store.Health
		used, total uint64
	}{
		{"a disk of its own", store.Health{Total: 100, Used: 40, Free: 60}, 40, 100},
		{"other programs fill most of the disk", store.Health{Total: 10_000, Used: 9_040, Free: 960}, 40, 1000},
		{"empty WAL files are free space", store.Health{Total: 100, Used: 90, Free: 10, Reusable: 50}, 40, 100},
		{"a full disk", store.Health{Total: 10_000, Used: 10_000}, 40, 40},
		{"the reserve is not for replicas", store.Health{Total: 100, Used: 40, Free: 60, FullBelow: 50}, 40, 50},
		{"an unknown disk", store.Health{}, 0, 0},
	} {
		if used, total := diskShare(c.disk, replicas); used != c.used || total != c.total {
			t.Errorf("%s: %d of %d bytes, want %d of %d", c.name, used, total, c.used, c.total)
		}
	}
}
