package kinesis

import "testing"

func TestMissedRecordsCountEachOffsetOnce(t *testing.T) {
	var m missed
	m.add(10, 20)
	m.add(15, 25)
	if m.Records != 15 {
		t.Errorf("overlapping reads have missed %d, want 15", m.Records)
	}
	m.add(5, 25)
	if m.Records != 20 {
		t.Errorf("with a slower reader they have missed %d, want 20", m.Records)
	}
}
