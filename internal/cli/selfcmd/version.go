package selfcmd

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func (a *app) versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Show the version of this binary", Args: command.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			v := struct {
				Version  string `json:"version" yaml:"version"`
				Go       string `json:"go" yaml:"go"`
				Platform string `json:"platform" yaml:"platform"`
			}{a.Version, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return a.Show(v, func(w io.Writer, _ bool) error {
				_, err := io.WriteString(w, VersionLine(a.Version))
				return err
			})
		},
	}
	return a.FormatFlag(cmd)
}

// VersionLine returns the text form of the version.
func VersionLine(version string) string {
	return fmt.Sprintf("polylog %s (%s, %s/%s)\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
