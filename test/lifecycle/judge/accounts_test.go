package judge

import (
	"encoding/json"
	"testing"
)

func TestAccounts(t *testing.T) {
	var l Ledger
	var c Accounts
	for id := range int64(5) {
		l.Settle([]string{"q", "q_failed"}[id%2], id, true)
	}
	const one, two = `{"reason": "unknown", "messages": 1}`, `{"reason": "delivery_limit", "outcome": "dead_lettered", "messages": 2}`
	for _, step := range []struct {
		name, account string
		right         bool
	}{
		{"an acknowledgement as a purge", `{"received": 5, "acknowledged": 2, "removed": [{"reason": "purged", "messages": 1}, ` + two + `]}`, false},
		{"dead letters as acknowledged", `{"received": 5, "acknowledged": 5}`, false},
		{"one before counting", `{"received": 5, "acknowledged": 2, "removed": [` + one + `, ` + two + `]}`, true},
		{"a counter has moved", `{"received": 5, "acknowledged": 3, "removed": [` + two + `]}`, false},
	} {
		var a Account
		if err := json.Unmarshal([]byte(step.account), &a); err != nil {
			t.Fatal(err)
		}
		if err := c.CheckQueue(&l, "q", &a); (err == nil) != step.right {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}
