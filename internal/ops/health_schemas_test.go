package ops

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/state/subject"
)

func TestCheckSchemas(t *testing.T) {
	for usage, want := range map[subject.Usage]string{
		{}:                                   ok,
		{Versions: 79_999, Bytes: 100 << 20}: ok,
		{Versions: 80_000}:                   warning,
		{Versions: 50_000, Bytes: 103 << 20}: warning,
	} {
		if status, message := checkSchemas(usage); status != want {
			t.Errorf("%+v: %s, %s", usage, status, message)
		}
	}
}
