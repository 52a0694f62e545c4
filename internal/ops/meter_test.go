package ops

import (
	"testing"
	"time"
)

func TestARecordDatedInTheFutureAges(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := Meter{Now: func() time.Time { return now }}
	nextYear := now.AddDate(1, 0, 0).UnixMilli
	m.since(place{}, nextYear)
	now = now.Add(time.Hour)
	if age := m.since(place{}, nextYear); age != time.Hour {
		t.Errorf("an hour after the first measurement, the age is %s", age)
	}
}
