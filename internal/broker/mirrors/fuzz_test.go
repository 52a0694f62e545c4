package mirrors

import "testing"

// Swapping two states swaps their difference.
func FuzzCompareStates(f *testing.F) {
	const log = "\x0a\x00\x14\x00\x00\x00\x00\x00\x01" // ten offsets and one hole, whose offset follows
	f.Add([]byte(log+"\x02\x00"), []byte(log+"\x04\x00consumers"))
	f.Fuzz(func(t *testing.T, here, there []byte) {
		d, refusal := CompareStates(here, there)
		back, err := CompareStates(there, here)
		if (err == nil) != (refusal == nil) || back != (StateDifference{d.DeletedThere, d.DeletedHere, d.Consumers}) {
			t.Errorf("got %v, %v, and swapped %v, %v", d, refusal, back, err)
		}
	})
}
