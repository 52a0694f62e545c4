package kinesis

import (
	"strings"
	"testing"
)

// A valid ARN has valid names, which are its last parts.
func FuzzARN(f *testing.F) {
	f.Add("arn:aws:kinesis:us-east-1:000000000000:stream/s/consumer/c:17")
	f.Fuzz(func(t *testing.T, text string) {
		a, ok := parseARN(text)
		s := ":stream/" + a.stream
		if ok && (!isName(a.stream) || !strings.HasSuffix(text, s) && !strings.Contains(text, s+"/consumer/"+a.consumer.name+":")) {
			t.Errorf("got %+v", a)
		}
	})
}
