//go:build unix

package startcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/supervisor"
)

// The tests of `polylog run` as a process are in test/run.

func TestMain(m *testing.M) {
	supervisor.Main()
	os.Exit(m.Run())
}

func TestRunEndsTheCommandIfTheServerFails(t *testing.T) {
	stdin, held, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	defer held.Close()
	broken := errors.New("planted")
	child := supervisor.Command{Args: []string{"cat"}, In: stdin} // it would never end by itself
	if _, err := runUntilFailure(t.Context(), child, nil, func(context.Context) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("got %v, want the server's error", err)
	}
}

func TestRunBypassesAProxy(t *testing.T) {
	for environ, want := range map[string]string{
		"no_proxy=a":                           "no_proxy=a",
		"http_proxy=p":                         "no_proxy=127.0.0.1 NO_PROXY=127.0.0.1",
		"HTTP_PROXY=p NO_PROXY=a":              "no_proxy=a,127.0.0.1 NO_PROXY=a,127.0.0.1",
		"ALL_PROXY=p no_proxy=* NO_PROXY=a,.b": "no_proxy=* NO_PROXY=a,.b,127.0.0.1",
	} {
		all := (&app{&command.Invocation{Environ: strings.Fields(environ)}}).commandEnviron(nil)
		got := slices.DeleteFunc(all, func(kv string) bool { return !strings.HasPrefix(strings.ToLower(kv), "no_proxy=") })
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", environ, got, want)
		}
	}
}

func TestRunKeepsTheEndOfALongLog(t *testing.T) {
	var tail logTail
	for n := range 100_000 {
		fmt.Fprintf(&tail, "line %d of the log\n", n)
	}
	got := tail.String()
	if len(got) < logTailBytes || len(got) > 2*logTailBytes ||
		!strings.HasPrefix(got, "line ") || !strings.HasSuffix(got, "line 99999 of the log\n") {
		t.Errorf("kept %d bytes, starting with %.30q", len(got), got)
	}
}
