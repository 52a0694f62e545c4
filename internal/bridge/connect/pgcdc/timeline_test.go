package pgcdc

import "testing"

func TestSharedEnd(t *testing.T) {
	timelines, err := parseTimelines("1\t0/100\tno recovery target specified\n\n# a remark\n2\t0/200\tbefore 2026-01-01\n4 0/0")
	if err != nil {
		t.Fatal(err)
	}
	server := &Server{End: 0x900, Timelines: timelines}
	second, current := history{timeline: Timeline{2, 0x100}}, history{timeline: Timeline{4, 0x200}}
	for name, c := range map[string]struct {
		at     position
		end    LSN
		intact bool
	}{
		"no failover":                   {position{history: current, lsn: 0x800, lastCommit: 0x800}, 0x900, true},
		"an earlier release":            {position{lsn: 0x800, lastCommit: 0x800}, 0x900, true},
		"a shorter log":                 {position{history: current, lsn: 0x901}, 0, false},
		"a log that ends in a snapshot": {position{history: history{timeline: current.timeline, landmark: landmark{0x901, 1}}, lsn: 0x800}, 0, false},
		"a standby that had all":        {position{history: second, lsn: 0x200, lastCommit: 0x200}, 0x200, true},
		"only keepalives were lost":     {position{history: second, lsn: 0x300, lastCommit: 0x180}, 0x200, true},
		"a lost commit":                 {position{history: second, lsn: 0x300, lastCommit: 0x201}, 0x200, false},
		"a lost part of a transaction":  {position{history: second, lsn: 0x180, open: openTransaction{commit: 0x200, count: 1}}, 0x200, false},
		"a lost snapshot":               {position{history: history{timeline: second.timeline, snapshotEnd: 0x201}, lsn: 0x180}, 0x200, false},
		"two failovers ago":             {position{history: history{timeline: Timeline{ID: 1}}, lsn: 0x180, lastCommit: 0x180}, 0x100, false},
		"an abandoned timeline":         {position{history: history{timeline: Timeline{3, 0x150}}, lsn: 0x160}, 0, false},
		"another standby with this id":  {position{history: history{timeline: Timeline{4, 0x210}}, lsn: 0x300}, 0, false},
	} {
		stored, err := readPosition(c.at.append(nil))
		if end, intact := stored.sharedEnd(server); err != nil || end != c.end || intact != c.intact {
			t.Errorf("%s: got %v, %t, %v; want %v, %t", name, end, intact, err, c.end, c.intact)
		}
	}
}
