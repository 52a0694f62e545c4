package cli

import (
	"reflect"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/lib/duration"
)

// pflagDuration is the type of pflag's value for a time.Duration, which pflag does not export.
var pflagDuration = func() reflect.Type {
	var flags pflag.FlagSet
	flags.Duration("sample", 0, "")
	return reflect.TypeOf(flags.Lookup("sample").Value)
}()

// acceptDays makes every duration flag of cmd and its verbs parse its value with package
// duration, however the flag was declared.
func acceptDays(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if reflect.TypeOf(f.Value) != pflagDuration { // the flags of settings parse their own values
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" { // the help omits a zero default only in this form, now that pflag does not know the type
			f.DefValue = "0"
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, verb := range cmd.Commands() {
		acceptDays(verb)
	}
}

// durationFlag wraps pflag's value for a time.Duration.
type durationFlag struct{ pflag.Value }

// Set implements pflag.Value.
func (f durationFlag) Set(text string) error {
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}
