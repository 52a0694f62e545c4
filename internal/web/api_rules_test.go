package web_test

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// TestRules: rules and permissions can be listed and changed through the API.
func TestRules(t *testing.T) {
	c := serve(t)
	c.ok("PUT", "/v1/users/ann", `{"password":"p"}`, nil)
	c.ok("PUT", "/v1/users/ann/permission", `{"configure":"","write":"^logs","read":""}`, nil)
	c.ok("POST", "/v1/rules", `[{"principal":"ann","operation":"read","resource":"topic","name":"orders"},
		{"principal":"*","permission":"deny","operation":"all","resource":"cluster","host":"::1"}]`, nil)
	var own, all []apitypes.Rule
	c.ok("GET", "/v1/rules", "", &own)
	c.ok("GET", "/v1/rules?all=true", "", &all)
	if len(own) != 2 ||
		own[1] != (apitypes.Rule{
			Principal:  "ann",
			Permission: "allow",
			Operation:  "read",
			Resource:   "topic",
			Pattern:    "literal",
			Name:       "orders",
			Host:       "*",
		}) ||
		own[0] != (apitypes.Rule{
			Principal:  "*",
			Permission: "deny",
			Operation:  "all",
			Resource:   "cluster",
			Pattern:    "literal",
			Name:       "kafka-cluster",
			Host:       "::1",
		}) {
		t.Errorf("the rules are %+v", own)
	}
	logs := apitypes.Rule{
		Principal:  "ann",
		Permission: "allow",
		Operation:  "write",
		Resource:   "topic",
		Pattern:    "prefixed",
		Name:       "logs",
		Host:       "*",
	}
	found := false
	for _, r := range all {
		found = found || r == logs
	}
	if !found || len(all) <= len(own) {
		t.Errorf("with the permissions they are %+v", all)
	}
	var users []apitypes.User
	c.ok("GET", "/v1/users", "", &users)
	if users[0].Name != "ann" || users[0].Login != apitypes.LoginAny || users[0].Rules != 1 || users[1].Login != apitypes.LoginNoScram {
		t.Errorf("the users are %+v", users)
	}
	c.ok("POST", "/v1/rules/remove", `[{"principal":"ann","operation":"read","resource":"topic","name":"orders"}]`, nil)
	c.ok("GET", "/v1/rules", "", &own)
	if len(own) != 1 {
		t.Errorf("after one was removed there are %+v", own)
	}
	for body, says := range map[string]string{
		`[{"principal":"ann","operation":"fly","resource":"topic","name":"x"}]`:                     "no operation is called 'fly'",
		`[{"principal":"ann","operation":"read","resource":"queue","name":"x"}]`:                    "not 'queue'",
		`[{"principal":"ann","operation":"read","resource":"topic","name":"x","host":"h"}]`:         "not 'h'",
		`[{"principal":"ann","operation":"read","resource":"topic","name":"x","pattern":"glob"}]`:   "not 'glob'",
		`[{"principal":"ann","operation":"read","resource":"topic","name":"x","permission":"may"}]`: "not 'may'",
		`[{"principal":"ann","operation":"read","resource":"topic","name":"(","pattern":"regex"}]`:  "a permission",
		`[{"principal":"ann","operation":"idempotent-write","resource":"topic","name":"x"}]`:        "the operation idempotent-write does not apply to a topic",
	} {
		if status, got := c.do("POST", "/v1/rules", body); status != 400 || !strings.Contains(got, says) {
			t.Errorf("%s: %d %s", body, status, got)
		}
	}
}
