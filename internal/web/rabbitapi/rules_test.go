package rabbitapi_test

import (
	"strings"
	"testing"
)

// TestRulesInDefinitions: permissions list a user's additional rules, and definitions carry
// rules and SCRAM credentials to another server.
func TestRulesInDefinitions(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/users/ann", `{"password":"p","tags":""}`)
	m.ok(204, "POST", "/api/definitions", `{"access_rules":[{"principal":"ann","operation":"read","resource":"topic","name":"orders"}]}`)
	got := m.ok(200, "GET", "/api/users/ann/permissions", "")
	if !strings.Contains(got, `"polylog_rules":["allow ann read on topic 'orders'"]`) {
		t.Errorf("permissions are %s", got)
	}
	all := m.ok(200, "GET", "/api/definitions", "")
	other := start(t)
	if r := other.imported("/api/definitions", all); len(r.LeftOut) != 0 {
		t.Errorf("left out are %+v", r.LeftOut)
	}
	again := other.ok(200, "GET", "/api/definitions", "")
	for _, part := range []string{
		`"polylog_scram":[{"mechanism":"SCRAM-SHA-256","iterations":4096`,
		`"access_rules":[{"principal":"ann","permission":"allow"`,
	} {
		if !strings.Contains(all, part) || !strings.Contains(again, part) {
			t.Errorf("no %s in\n%s\nor\n%s", part, all, again)
		}
	}
	if strings.Contains(m.ok(200, "GET", "/api/users/ann", ""), "stored_key") {
		t.Error("a listing has the keys of a password")
	}
}
