package opstest

import "testing"

// A mistyped name in a binding leaves messages unrouted, so the import must not succeed.
func TestImportFailsForDanglingBinding(t *testing.T) {
	t.Parallel()
	n := single(t).as("guest:guest")
	n.cli("queue", "create", "q")
	const ofRabbitMQ, ofPolylog = `"rabbit_version":"4.1.0",`, `"rabbit_version":"4.1.0","product_name":"Polylog",`
	for _, c := range []struct {
		remarks, source, destination string
		code                         int
	}{
		{"", "amq.direct", "typo", 5},
		{"", "typo", "q", 5},
		{"", "amq.direct", "amq.gen-typo", 0},
		{"", "amq.typo", "q", 0},
		{ofRabbitMQ, "amq.direct", "typo", 0}, // it may have been exclusive
		{ofRabbitMQ, "typo", "q", 5},
		{ofPolylog, "amq.direct", "typo", 5},
	} {
		file := `{` + c.remarks + `"bindings":[{"vhost":"/","source":"` + c.source + `","destination":"` + c.destination + `"}]}`
		for flag, want := range map[string]int{"--dry-run=false": c.code, "--dry-run": c.code, "--skip-unsupported": 0} {
			out, errs, code := n.tryCLI(file, "definitions", "import", "-", flag)
			n.contains(out+errs, "typo'")
			if code != want {
				t.Errorf("%s with %s: exit %d, want %d", file, flag, code, want)
			}
		}
		n.api("POST", "/api/definitions", file) // RabbitMQ accepts them all
	}
}
