package backup

import (
	"testing"
	"time"
)

func TestSelectCutAfterAWrongClock(t *testing.T) {
	cuts := []listedCut{{time: 10}, {time: 9000}, {time: 30}, {time: 40}}
	for at, want := range map[int64]int64{5: 0, 10: 10, 29: 10, 35: 30, 100: 40, 9000: 9000} {
		if c, ok := selectCut(cuts, time.UnixMilli(at)); c.time != want || ok != (want != 0) {
			t.Errorf("at %d: the cut of %d, %t; want that of %d", at, c.time, ok, want)
		}
	}
}
