package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// echoLogin starts a fake HTTP API that lists one user, whose name contains the server's name
// and the request's credentials.
func echoLogin(t *testing.T, server string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		fmt.Fprintf(w, `[{"name":"%s(%s:%s)"}]`, server, name, password)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestProfiles(t *testing.T) {
	home, prod, stage := t.TempDir(), echoLogin(t, "prod"), echoLogin(t, "stage")
	expect := func(env, command string, wantCode int, want string) string {
		t.Helper()
		var out strings.Builder
		app := &App{In: strings.NewReader("typed\n"), Out: &out, Err: &out, Environ: append(strings.Fields(env), "HOME="+home)}
		if code := app.Run(t.Context(), strings.Fields(command)); code != wantCode || !strings.Contains(out.String(), want) {
			t.Fatalf("%s polylog %s: exit %d, want %d and %q in:\n%s", env, command, code, wantCode, want, &out)
		}
		return out.String()
	}
	expect("", "profile create stage --http "+stage+" --user dev:pw", 0, "created")
	expect("", "profile create prod --http "+prod+" --user ops", 0, "current")
	if list := expect("", "profile list -o json", 0, `"user": "ops"`); strings.Contains(list, "typed") {
		t.Errorf("the list shows a password: %s", list)
	}
	expect("", "user list", 0, "prod(ops:typed)")
	expect("", "__complete user delete p", 0, "prod(ops:typed)")
	expect("", "user list --profile stage", 0, "stage(dev:pw)")
	expect("POLYLOG_PROFILE=stage", "user list", 0, "stage(dev:pw)")
	expect("POLYLOG_USER=env:1", "user list", 0, "prod(env:1)")
	expect("POLYLOG_USER=env:1", "user list --user flag:2", 0, "prod(flag:2)")
	expect("", "user list --http "+prod, 0, "prod(ops:typed)")
	expect("POLYLOG_HTTP="+stage, "user list", 0, "stage(:)") // a profile's password is not sent to another server
	expect("", "user list --profile prod --http "+stage, 0, "stage(ops:typed)")
	expect("POLYLOG_USER=env:1 POLYLOG_HTTP="+stage, "user list --profile prod", 0, "prod(ops:typed)")
	expect("", "user list --profile nope", command.ExitNotFound, "there is no profile nope")
	expect("", "quota list --profile stage --tls-ca missing.pem", command.ExitUsage, "--tls-ca")
	expect("", "bench", command.ExitUsage, "polylog profile create prod --brokers")
	if help := expect("POLYLOG_USER=env:hidden", "user list --help", 0, "--profile"); strings.Contains(help, "hidden") {
		t.Errorf("the help shows a password: %s", help)
	}

	expect("", "profile create stage --tls-ca missing.pem", 0, "changed")
	expect("", "profile use stage", 0, "stage")
	expect("", "user list", command.ExitUsage, "missing.pem")
	expect("", "user list --tls=false", 0, "stage(dev:pw)")
	expect("", "profile clear", 0, "no current profile")
	expect("", "profile delete stage", 0, "deleted")
	expect("", "profile use stage", command.ExitNotFound, "there is no profile stage")

	path := filepath.Join(home, ".config", "polylog", "profiles.yaml")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the file is %v: %v", info, err)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	expect("", "user list --profile prod", command.ExitUsage, "chmod 600 "+path)
	expect("", "version", 0, "polylog")
}
