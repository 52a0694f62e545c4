package access

import "testing"

func TestClientIDInTopicPermissions(t *testing.T) {
	w := &world{t: t, s: New(), cut: map[string][]byte{}}
	must(t, w.apply(&PutUser{Name: "u"}))
	const own = `^{username}\.{client_id}$`
	a := NewClientID("a") // its cache must follow the permission
	for _, c := range []struct {
		id           *ClientID
		pattern, key string
		allowed      bool
	}{
		{a, own, "u.a", true},
		{a, own, "u.b", false},
		{a, own, "u.{client_id}", false},
		{a, `^{client_id}$`, "u.a", false},
		{a, `^{username}$`, "u", true},
		{nil, own, "u.", false},
		{NewClientID("a.b"), own, "u.a.b", true},
		{NewClientID("a.b"), own, "u.axb", false},
		{NewClientID("("), own, "u.(", true},
		{NewClientID("x|"), own, "u.b", false},
		{NewClientID("{username}"), own, "u.u", false},
		{NewClientID("#"), own, "u.#", false},
		{NewClientID("a.*"), own, "u.a.*", false},
		{NewClientID("a.*"), own, "u.abc", false},
	} {
		must(t, w.apply(&SetTopicPermission{User: "u", Exchange: "t", Write: c.pattern, Read: c.pattern}))
		for _, action := range []Action{Produce, Consume} {
			err := w.s.Snapshot().AuthorizeKey(Principal{Name: "u", ClientID: c.id}, action, Resource{Type: Exchange, Name: "t"}, c.key)
			if (err == nil) != c.allowed {
				t.Errorf("%s %q by %s: %v, want allowed: %t", action, c.key, c.pattern, err, c.allowed)
			}
		}
	}
}
