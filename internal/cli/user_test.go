package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// sent runs a command against a fake HTTP API, and returns the request body and the command's
// stderr.
func sent(t *testing.T, args ...string) (body, errs string) {
	t.Helper()
	bodies := make(chan string, 1)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		bodies <- string(b)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer api.Close()
	var e bytes.Buffer
	app := &App{In: strings.NewReader("secret\n"), Out: io.Discard, Err: &e, Environ: []string{"POLYLOG_HTTP=" + api.URL}}
	if code := app.Run(t.Context(), args); code != 0 {
		t.Fatalf("polylog %q: exit %d, %s", args, code, &e)
	}
	return <-bodies, e.String()
}

// 'user create' sends null tags without --tag, so that the server keeps the user's tags, and
// otherwise a list that replaces them.
func TestUserCreateKeepsTags(t *testing.T) {
	for want, flags := range map[string][]string{
		`"tags":null`:           nil,
		`"tags":["monitoring"]`: {"--tag", "monitoring"},
		`"tags":[]`:             {"--tag", ""},
	} {
		if body, _ := sent(t, append([]string{"user", "create", "ops"}, flags...)...); !strings.Contains(body, want) {
			t.Errorf("user create %q sends %s, want %s", flags, body, want)
		}
	}
}

func TestPermissionSetNamesItsDefaults(t *testing.T) {
	for _, c := range []struct{ flags, warning, body string }{
		{"--read ^work$", "grants configure, write on everything", `"configure":".*","write":".*","read":"^work$"`},
		{"--read ^work$ --only", "", `"configure":"","write":"","read":"^work$"`},
		{"--read a --write b --configure .*", "", `"configure":".*","write":"b","read":"a"`},
	} {
		body, errs := sent(t, strings.Fields("permission set ro "+c.flags)...)
		if !strings.Contains(body, c.body) || !strings.Contains(errs, c.warning) || c.warning == "" && errs != "" {
			t.Errorf("%s: sends %s, stderr %q", c.flags, body, errs)
		}
	}
}
