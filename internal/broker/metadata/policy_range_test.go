package metadata

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func TestStoredPolicyLosesOnlyItsBadKeys(t *testing.T) {
	p := new(Policy)
	set := func(key string, n uint64) {
		p.Definition = append(append(p.Definition, byte(len(key))), key...)
		p.Definition = binary.BigEndian.AppendUint64(append(p.Definition, 'l'), n)
	}
	set("message-ttl", lease.MaxTime+1)
	set("max-length", 3)
	set("retry-jitter", 5000)
	got, want := lease.DefaultSettings(), lease.DefaultSettings()
	want.MaxLength = 3
	if mergePolicy(&got, p.Definition, false, false); got != want {
		t.Errorf("merged: %+v", got)
	}
	if w := rangeWarnings(p); len(w) != 2 || !strings.HasPrefix(w[0], "message-ttl has no effect") || !strings.HasPrefix(w[1], "retry-jitter has no effect") {
		t.Errorf("warnings: %q", w)
	}
	if err := CheckPolicyRanges(p); !errors.Is(err, route.ErrInvalidArgument) {
		t.Errorf("as a new policy: %v", err)
	}
}
