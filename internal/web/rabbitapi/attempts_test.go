package rabbitapi_test

import "testing"

// TestLoginsAreCounted checks that login attempts are counted, and that the counts can be
// reset.
func TestLoginsAreCounted(t *testing.T) {
	m := start(t)
	node := get[[]object](m, "/api/nodes")[0]["name"].(string)
	path := "/api/auth/attempts/" + node
	wrong := *m
	wrong.password = "wrong"
	wrong.ok(401, "GET", "/api/nodes", "")
	list := get[[]object](m, path)
	if len(list) != 1 || list[0]["protocol"] != "http" || list[0]["auth_attempts"] != 3.0 || list[0]["auth_attempts_failed"] != 1.0 {
		t.Errorf("logins: %v", list)
	}
	m.ok(204, "DELETE", path, "")
	if list := get[[]object](m, path); len(list) != 1 || list[0]["auth_attempts"] != 1.0 {
		t.Errorf("after they were forgotten: %v", list)
	}
	m.ok(404, "GET", "/api/auth/attempts/other", "")
}
