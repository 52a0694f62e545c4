package pgsink

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestHoldsAreExplained(t *testing.T) {
	for _, c := range []struct {
		code            string
		hasAll          bool
		awaited, advice string
	}{
		{foreignKeyViolation, true, "rows of other topics", "drop the constraint"},
		{uniqueViolation, true, "another row to give up its value", "drop the constraint"},
		{foreignKeyViolation, false, "rows of other topics", "polylog cluster finish-upgrade"},
	} {
		text := explainHold(&pgconn.PgError{Code: c.code}, c.hasAll).Error()
		if !strings.HasPrefix(text, "waits for "+c.awaited) || !strings.Contains(text, c.advice) || strings.Contains(text, "drop") != c.hasAll {
			t.Errorf("%+v: %s", c, text)
		}
	}
}
