package link

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sleeper is a member that takes a second to end.
type sleeper struct {
	*Runner
	name string
	say  func(string)
}

func (s *sleeper) Run() {
	s.say("+" + s.name)
	<-s.ctx.Done()
	<-time.After(time.Second)
	s.say("-" + s.name)
	s.Leave(time.Hour, func(ctx context.Context) {
		select {
		case <-time.After(time.Second):
			s.say(" " + s.name + " for good")
		case <-ctx.Done():
			s.say(" " + s.name + " for good, in a hurry")
		}
	})
}

// A new member starts only after the member that it replaces has stopped. A removed member
// cleans up, unless the fleet is shutting down. A member that is replaced or stopped with the
// fleet does not clean up.
func TestFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Fleet[string, int, *sleeper]
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		began, said := time.Now(), make(chan string, 99)
		build := func(k string, as int, r *Runner) *sleeper {
			return &sleeper{r, fmt.Sprint(k, as), func(what string) { said <- fmt.Sprint(time.Since(began), what) }}
		}
		for _, c := range []struct {
			wanted map[string]int
			stop   time.Duration // 0: the fleet keeps running
			want   string
		}{
			{map[string]int{"a": 1, "b": 1, "c": 1}, 0, "0s+a1, 0s+b1, 0s+c1"},
			{map[string]int{"a": 1, "b": 2}, 0, "1s-b1, 1s-c1, 2s c1 for good, 2s+b2"},
			{map[string]int{"a": 1}, 1100 * time.Millisecond, "1.5s b2 for good, in a hurry, 1s-b2, 2.1s-a1"},
			{map[string]int{"after the end": 1}, 0, ""},
		} {
			began = time.Now()
			f.Adjust(ctx, c.wanted, build)
			if c.stop > 0 {
				time.AfterFunc(c.stop, stop)
			}
			<-time.After(time.Minute)
			var got []string
			for len(said) > 0 {
				got = append(got, <-said)
			}
			slices.Sort(got)
			if strings.Join(got, ", ") != c.want {
				t.Errorf("%v: %v, want %s", c.wanted, got, c.want)
			}
		}
	})
}

// A link that retries is Starting most of the time, if its attempts time out.
func TestFailureOutlastsRetries(t *testing.T) {
	r := newRunner(t.Context())
	r.Report(Terminated, "refused")
	r.Report(Starting, "")
	if r.Status().Failure != "refused" {
		t.Errorf("while it retries: %+v", r.Status())
	}
	r.Report(Running, "")
	if r.Status().Failure != "" {
		t.Errorf("once it runs: %+v", r.Status())
	}
}
