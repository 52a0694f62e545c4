package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestBeginning: the initial users and queues exist when the server is ready, and are the same
// after a restart.
func TestBeginning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(`{"users":[{"name":"eve","password":"pw","tags":""}],"queues":[{"name":"jobs","vhost":"/"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("POLYLOG_FIRST_USER", "root:secret")
	s := harness.Start(t, "--definitions", file)
	for range 2 {
		users, queues := run(t, s, "", "user", "list"), run(t, s, "", "queue", "list")
		if !strings.Contains(users, "root") || !strings.Contains(users, "eve") || !strings.Contains(queues, "jobs") {
			t.Errorf("there are\n%s%s", users, queues)
		}
		s.Stop()
		s.Restart()
	}
	if log := s.Log(); strings.Contains(log, "secret") {
		t.Errorf("the log has a password:\n%s", log)
	}
}
