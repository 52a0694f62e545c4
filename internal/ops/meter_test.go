package ops

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestARecordDatedInTheFutureAges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		nextYear := func() int64 { return time.Now().AddDate(1, 0, 0).UnixMilli() }
		m.since(place{}, nextYear)
		<-time.After(time.Hour) // virtual time
		if age := m.since(place{}, nextYear); age != time.Hour {
			t.Errorf("an hour after the first measurement, the age is %s", age)
		}
	})
}
