package judge

import (
	"fmt"
	"testing"
)

func TestUncachedFiles(t *testing.T) {
	var many []string
	for i := range cachedFiles + 5 {
		many = append(many, fmt.Sprintf("/data/%d.seg", i))
	}
	for _, c := range []struct {
		name    string
		targets []string
		want    int
	}{
		{"a segment and its index", []string{"/data/1.seg", "/data/1.idx"}, 0},
		{"sockets and other files", []string{"socket:[1]", "socket:[2]", "/data/1.wal"}, 3},
		{"a segment that is opened repeatedly", []string{"/data/1.seg", "/data/1.seg", "/data/1.seg"}, 2},
		{"removed files", []string{"/data/1.seg (deleted)", "/data/1.idx (deleted)"}, 2},
		{"more segments than the cache holds", many, 5},
	} {
		if got := UncachedFiles(c.targets); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
