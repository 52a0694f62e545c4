package transform

import (
	"testing"
	"time"
)

// A time that a pattern has parsed survives a round trip through a pattern with every field.
func FuzzDateFormat(f *testing.F) {
	const iso = "yyyy-MM-dd'T'HH:mm:ss.SSSXXX"
	f.Add(iso, "2024-02-29T23:59:58.5-01:30")
	f.Add("yyyyMMdd H 'o''clock' Z", "19691231 7 o'clock +0200")
	full, _ := parseDateFormat("format", iso)
	f.Fuzz(func(t *testing.T, pattern, text string) {
		format, _ := parseDateFormat("format", pattern)
		millis, err := format.parse(text)
		want := time.UnixMilli(millis).UTC()
		if err != nil || want.Year() < 0 || want.Year() > 9999 {
			return
		}
		written := full.format(millis)
		if got, err := full.parse(written); err != nil || got != millis || written != want.Format("2006-01-02T15:04:05.000Z") {
			t.Errorf("%v is written as %q, and read as %d, %v", want, written, got, err)
		}
	})
}
