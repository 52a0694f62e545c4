package command

import (
	"bytes"
	"strings"
	"testing"
)

func TestOnlyYesAgrees(t *testing.T) {
	for typed, want := range map[string]bool{"y\n": true, " YES\r\n": true, "\n": false, "no\n": false, "": false} {
		var asked bytes.Buffer
		a := &Invocation{In: strings.NewReader(typed), Err: &asked}
		if a.Confirm(t.Context(), "Grant?") != want || asked.String() != "Grant? [y/N] " {
			t.Errorf("%q after %q: want %t", typed, asked.String(), want)
		}
	}
}
