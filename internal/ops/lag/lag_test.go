package lag

import "testing"

func TestProgress(t *testing.T) {
	stopped := Topic{Kept: true, Committed: true, Tracked: true, Partitions: 1}
	moved := Topic{Kept: true, Committed: true, Tracked: true, Left: true, Partitions: 1}
	byHand := Topic{SelfAssigned: true, Committed: true, Tracked: true, Partitions: 2}
	for name, c := range map[string]struct {
		p    Partition
		read bool
		want Progress
	}{
		"behind":                  {Partition{Committed: 10, End: 100}, true, Progress{Next: 10, Lag: 90}},
		"ahead of the end":        {Partition{Committed: 120, End: 100}, true, Progress{Next: 120}},
		"assigned without commit": {Partition{Committed: NoCommit, Assigned: true, Start: 30, End: 100}, true, Progress{Next: 30, Lag: 70}},
		"not used":                {Partition{Committed: NoCommit, End: 100}, false, Progress{Lag: 100}},
		"retention has passed":    {Partition{Committed: 10, Start: 100, End: 100}, true, Progress{Next: 100, Missed: 90, BelowStart: true}},
		"committed since":         {Partition{Committed: 100, Start: 100, End: 105, Counted: 90, CountedTo: 100}, true, Progress{Next: 100, Lag: 5, Missed: 90}},
		"its consumers have left": {Partition{Committed: NoCommit, Topic: stopped, Start: 30, End: 100}, true, Progress{Next: 30, Lag: 70}},
		"deleted before it came": {
			Partition{Committed: NoCommit, Topic: stopped, Start: 30, End: 100, Tracked: true, CountedTo: 30}, true, Progress{Next: 30, Lag: 70},
		},
		"deleted without a commit": {
			Partition{Committed: NoCommit, Topic: stopped, Start: 80, End: 100, Tracked: true, CountedTo: 30},
			true,
			Progress{Next: 80, Lag: 20, Missed: 50, BelowStart: true},
		},
		"stuck at its first record": {
			Partition{Committed: NoCommit, Assigned: true, Start: 70, End: 120, Tracked: true, CountedTo: 100, Backlog: 90},
			true,
			Progress{Next: 70, Lag: 50, DeletedBacklog: 60},
		},
		"stuck until later records are gone too": {
			Partition{Committed: NoCommit, Assigned: true, Start: 120, End: 120, Tracked: true, CountedTo: 100, Backlog: 90},
			true,
			Progress{Next: 120, Missed: 20, BelowStart: true, DeletedBacklog: 90},
		},
		"only a marker is gone":     {Partition{Committed: 99, Start: 100, Gaps: 1, End: 100}, true, Progress{Next: 100}},
		"records before a marker":   {Partition{Committed: 90, Start: 100, Gaps: 1, End: 100}, true, Progress{Next: 100, Missed: 9, BelowStart: true}},
		"never committed":           {Partition{Committed: NoCommit, Topic: Topic{Kept: true, Tracked: true, Partitions: 1}, Start: 30, End: 100}, true, Progress{Next: 30, Lag: 70}},
		"added while stopped":       {Partition{Committed: NoCommit, Number: 1, Topic: stopped, Start: 30, End: 30}, true, Progress{Next: 30, Missed: 30, BelowStart: true}},
		"added, never assigned":     {Partition{Committed: NoCommit, Number: 2, Topic: byHand, End: 30}, true, Progress{Lag: 30}},
		"left to another group":     {Partition{Committed: NoCommit, Number: 1, Topic: byHand, End: 30}, false, Progress{Lag: 30}},
		"moved away":                {Partition{Committed: 10, Topic: moved, Start: 30, End: 30}, true, Progress{Next: 30}},
		"moved away without commit": {Partition{Committed: NoCommit, Topic: moved}, false, Progress{}},
		"moved back":                {Partition{Committed: 10, Topic: moved, Assigned: true, Start: 30, End: 30}, true, Progress{Next: 30, Missed: 20, BelowStart: true}},
		"partly counted": {
			Partition{Committed: 50, Start: 120, End: 120, Counted: 90, CountedTo: 100}, true, Progress{Next: 120, Missed: 110, BelowStart: true},
		},
	} {
		if got := c.p.Progress(); got != c.want || c.p.Read() != c.read {
			t.Errorf("%s: %+v, read %t", name, got, c.p.Read())
		}
	}
}
