package command

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// ParseArguments parses name=value pairs. A value is a number, a boolean, JSON in quotes or
// brackets, or else a string.
func ParseArguments(texts []string) (apitypes.Arguments, error) {
	args := apitypes.Arguments{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--argument %q is not name=value", text)
		}
		var v any = value
		dec := json.NewDecoder(strings.NewReader(value))
		dec.UseNumber()
		var parsed any
		if dec.Decode(&parsed) == nil && !dec.More() {
			v = parsed
		}
		args[name] = v
	}
	return args, nil
}

// ArgumentFlag adds --argument, whose values ParseArguments parses.
func ArgumentFlag(cmd *cobra.Command, texts *[]string) {
	cmd.Flags().StringArrayVarP(texts, "argument", "a", nil, "an AMQP argument, name=value; can be given several times")
}

// ArgumentsText formats arguments for display.
func ArgumentsText(args apitypes.Arguments) string {
	if len(args) == 0 {
		return ""
	}
	b, err := json.Marshal(args)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
