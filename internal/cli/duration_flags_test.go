package cli

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This test fails for any duration flag that does not use package duration.
func TestEveryDurationFlagTakesDays(t *testing.T) {
	checked := 0
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			checked++
			err := f.Value.Set("7d")
			if got, _ := time.ParseDuration(f.Value.String()); err != nil || got != 7*24*time.Hour {
				t.Errorf("%s --%s 7d is %s: %v", cmd.CommandPath(), f.Name, f.Value, err)
			}
		})
		if usage := cmd.LocalFlags().FlagUsages(); cmd.Name() == "find" && strings.Contains(usage, "(default 0s)") {
			t.Errorf("the help shows a zero default:\n%s", usage)
		}
		for _, verb := range cmd.Commands() {
			check(verb)
		}
	}
	check((&App{Out: io.Discard, Err: io.Discard}).root())
	if checked == 0 {
		t.Error("no flag has the type duration")
	}
}
