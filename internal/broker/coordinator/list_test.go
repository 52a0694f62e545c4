package coordinator

import (
	"errors"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/replica"
)

// queuedShard queues posted functions until the test runs them.
type queuedShard struct {
	fakeShard
	posted []func()
}

func (s *queuedShard) Post(fn func()) { s.posted = append(s.posted, fn) }

// A long list is built in several short rounds of the shard's loop.
func TestListYields(t *testing.T) {
	names := make([]string, 3*listBatch+1)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	for _, c := range []struct {
		name   string
		lost   int // the round before which leadership is lost; 0: never
		rounds int
		found  int
	}{
		{"all", 0, 4, len(names) - 1},
		{"another node leads", 2, 2, 2*listBatch - 1},
	} {
		s := &queuedShard{fakeShard: fakeShard{leads: true}}
		var found []string
		answers, described, rounds := 0, 0, 1
		l := &listing[string]{open: 1, done: func(all []string, err error) {
			found, answers = all, answers+1
			if err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}}
		describe := func(name string) (string, bool) {
			described++
			return name, name != "7" // as if 7 was deleted during the listing
		}
		l.describe(s, names, describe)
		for len(s.posted) > 0 {
			if described > listBatch {
				t.Fatalf("%s: %d in one round", c.name, described)
			}
			described = 0
			s.leads = rounds != c.lost
			next := s.posted[0]
			s.posted = s.posted[1:]
			next()
			if s.leads {
				rounds++
			}
		}
		if answers != 1 || rounds != c.rounds || len(found) != c.found {
			t.Errorf("%s: %d answers, %d rounds, %d found", c.name, answers, rounds, len(found))
		}
	}
	var failed error
	l := &listing[string]{open: 2, done: func(_ []string, err error) { failed = err }}
	l.finish(replica.ErrNotLeader)
	l.finish(replica.ErrStopped)
	if !errors.Is(failed, replica.ErrStopped) {
		t.Errorf("a node that closes: %v", failed)
	}
}
