package access

import "testing"

// A node that catches up from a snapshot never applies the individual changes to users, so it
// must work out from the restored state which logins are still valid.
func TestLoginsAfterARestore(t *testing.T) {
	leader, node := New(), New()
	put := func(s *State, name string, salt byte) {
		t.Helper()
		if _, err := s.Apply(&PutUser{Name: name, Hashing: SHA256, Hash: SHA256.HashPassword([saltLen]byte{salt}, "secret")}); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []*State{leader, node} {
		put(s, "kept", 1)
		put(s, "recreated", 1)
	}
	if _, err := leader.Apply(&DeleteUser{Name: "recreated"}); err != nil {
		t.Fatal(err)
	}
	put(leader, "recreated", 2)

	restored := New()
	leader.Freeze()
	leader.EncodePages(func(key, value []byte) {
		if err := restored.RestorePage(key, value); err != nil {
			t.Fatal(err)
		}
	}, func() bool { return true })
	before, after := node.Snapshot(), restored.Snapshot()
	restored.KeepLogins(before)
	for name, want := range map[string]bool{"kept": true, GuestName: true, "recreated": false} {
		if got := after.IsCurrent(before.LoggedIn(Principal{}, name)); got != want {
			t.Errorf("the earlier login of %s is valid: %t", name, got)
		}
		if !after.IsCurrent(after.LoggedIn(Principal{}, name)) {
			t.Errorf("a new login of %s is not valid", name)
		}
	}
}
