package ops

import (
	"testing"
	"time"
)

func TestARecordDatedInTheFutureAges(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := Meter{Now: func() time.Time { return now }}
	stamp := now.AddDate(1, 0, 0).UnixMilli()
	nextYear := func() (int64, error) { return stamp, nil }
	_, _ = m.since(place{}, nextYear)
	now = now.Add(time.Hour)
	if age, _ := m.since(place{}, nextYear); age != time.Hour {
		t.Errorf("an hour after the first measurement, the age is %s", age)
	}
}
