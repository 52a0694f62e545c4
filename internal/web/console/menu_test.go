package console_test

import (
	"strings"
	"testing"
)

func TestMenuShowsOnlySectionsWithPages(t *testing.T) {
	w := start(t)
	w.see("", `<p>Operate</p><a href="cluster"`, `<p>Control access</p><a href="users"`)
	w.logIn("ann", "/", ".*")
	if page := w.see("", `<p>Operate</p><a href="node"`); strings.Contains(page, "Control access") {
		t.Errorf("a user who is no administrator sees an administrator's section:\n%s", page)
	}
}
