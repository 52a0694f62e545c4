package kinesis

import "testing"

func TestMissedRecordsCountEachOffsetOnce(t *testing.T) {
	var m missed
	m.add(10, 20)
	if m.add(15, 25); m.Records != 15 {
		t.Errorf("overlapping reads have missed %d, want 15", m.Records)
	}
	if m.add(5, 25); m.Records != 20 {
		t.Errorf("with a slower reader they have missed %d, want 20", m.Records)
	}
}
