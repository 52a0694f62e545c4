package pgcdc

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestDeleteWatch(t *testing.T) {
	// Each case gives, for the nth look, the deletes in the statistics and those that the stream has had by the next look.
	for name, c := range map[string]struct {
		deletes func(n int) (counted, streamed int)
		looks   int
		want    string
	}{
		"no deletes":            {func(int) (int, int) { return 0, 0 }, 3, ""},
		"a late report":         {func(n int) (int, int) { return n / 2 * 7, 0 }, 3, "(about 7)"},
		"streamed deletes":      {func(n int) (int, int) { return min(n, 2), min(n+1, 2) }, 5, ""},
		"hidden by later ones":  {func(n int) (int, int) { return min(n, 2) * 11 / 2, min(n+1, 2) * 5 }, 3, "(about 1)"},
		"deletes without pause": {func(n int) (int, int) { return n * 5, n*5 + 5 }, 13, "may have been deleted"},
	} {
		r := &run{emitter: emitter{connector: &connector{logger: slog.New(slog.DiscardHandler)}}}
		e, w, looks := &tracked{name: "t"}, &deleteWatch{}, 0
		for ended := false; !ended && looks < 100; looks++ {
			counted, streamed := c.deletes(looks)
			w.writes.Deleted, w.readAt, e.early.streamed = int64(counted), time.Duration(looks)*idleEvery, uint32(streamed)
			ended = r.endsWatch(e, w, w.readAt+idleEvery)
		}
		if got := strings.Join(r.at.losses.texts, ""); looks != c.looks || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q after %d looks; want %q after %d", name, got, looks, c.want, c.looks)
		}
	}
}
