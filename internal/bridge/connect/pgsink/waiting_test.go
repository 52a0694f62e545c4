package pgsink

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestHoldsAreExplained(t *testing.T) {
	for _, c := range []struct {
		code            string
		awaited, advice string
	}{
		{foreignKeyViolation, "rows of other topics", "drop the constraint"},
		{uniqueViolation, "another row to give up its value", "drop the constraint"},
	} {
		text := explainHold(&pgconn.PgError{Code: c.code}).Error()
		if !strings.HasPrefix(text, "waits for "+c.awaited) || !strings.Contains(text, c.advice) {
			t.Errorf("%+v: %s", c, text)
		}
	}
}
