package membership

import (
	"reflect"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
)

func clocksAt(seconds ...int64) (all []time.Time) {
	for _, s := range seconds {
		all = append(all, time.Unix(s, 0))
	}
	return all
}

func TestAgreedTime(t *testing.T) {
	for _, c := range []struct {
		clocks []int64
		voters int
		want   int64 // 0 for no agreement
	}{
		{[]int64{100}, 1, 100},
		{[]int64{100}, 3, 0},
		{[]int64{104, 100}, 3, 100},
		{[]int64{100, 106}, 3, 0},
		{[]int64{102, 100, 101}, 3, 101},
		{[]int64{1, 100, 101}, 3, 100},
		{[]int64{9000, 100, 101}, 3, 100},
		{[]int64{9000, 9000, 100, 101}, 5, 0},
	} {
		if got, ok := agreedTime(clocksAt(c.clocks...), c.voters); ok != (c.want != 0) || ok && got.Unix() != c.want {
			t.Errorf("%v of %d voters: %d, %v", c.clocks, c.voters, got.Unix(), ok)
		}
	}
}

func TestGuessedTime(t *testing.T) {
	for logged, want := range map[int64]int64{0: 10, 50: 100, 103: 100, 9999: 9999} {
		if got := guessedTime(clocksAt(900, 10, 100), time.Unix(logged, 0)).Unix(); got != want {
			t.Errorf("with log time %d: %d, want %d", logged, got, want)
		}
	}
}

func TestAJumpBetweenAgreementsHasNoEffect(t *testing.T) {
	machine := clock.NewVirtual(time.Unix(100, 0))
	c := NewClock(machine)
	atomicptr.Store(&c.adopted, &adoptedTime{origin: machine.Now()})
	machine.Jump(time.Hour)
	machine.Advance(time.Second)
	if now, offset := c.read(); now.Unix() != 101 || offset != time.Hour {
		t.Fatalf("the time is %d, and the offset %v", now.Unix(), offset)
	}
}

func FuzzClockAnswer(f *testing.F) {
	seed := clockAnswer{
		sent:    1,
		machine: 2,
		agreed:  true,
		voters:  3,
		others:  []NodeClock{{4, -time.Hour, []replica.GroupAhead{{Group: 5, By: 6}}}},
	}
	f.Add(codec.AppendFields(nil, seed.fields))
	f.Fuzz(func(t *testing.T, body []byte) {
		var a, again clockAnswer
		if decodes(body, a.fields) && (!decodes(codec.AppendFields(nil, a.fields), again.fields) || !reflect.DeepEqual(a, again)) {
			t.Fatalf("%+v became %+v", a, again)
		}
	})
}
