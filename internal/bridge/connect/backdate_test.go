package connect

import (
	"math"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/topic"
)

func TestRecordsAreNotBackdatedIntoDeletion(t *testing.T) {
	const unlimited = math.MaxInt64
	for _, c := range []struct {
		settings topic.Settings
		by       int64
		want     bool
	}{
		{topic.Settings{Delete: true, RetentionMs: 1000, TimestampBeforeMs: unlimited}, 500, true},
		{topic.Settings{Delete: true, RetentionMs: 1000, TimestampBeforeMs: unlimited}, 501, false},
		{topic.Settings{Delete: true, RetentionMs: -1, TimestampBeforeMs: unlimited}, 501, true},
		{topic.Settings{Compact: true, RetentionMs: 1000, TimestampBeforeMs: unlimited}, 501, true},
		{topic.Settings{Compact: true, TimestampBeforeMs: 1000}, 501, false},
	} {
		if got := keepsOlder(&c.settings, c.by); got != c.want {
			t.Errorf("%d ms with %+v: got %t", c.by, c.settings, got)
		}
	}
}
