package ops

import "testing"

func TestManyShardsAreNotAllNamed(t *testing.T) {
	if got := ShardList(Silent{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}); got != "shards 1, 2, 3, 4, 5, 6, 7, 8 and 2 more" {
		t.Error(got)
	}
}
