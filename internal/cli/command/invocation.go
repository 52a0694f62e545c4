package command

import (
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/server/config"
)

// Invocation holds the environment and the flags of one run of the command line.
type Invocation struct {
	Version string
	// Name is how the program was started ("./bin/polylog"); default "polylog".
	Name string
	In   io.Reader
	Out  io.Writer
	Err  io.Writer
	// Environ holds the environment as "NAME=value".
	Environ []string
	// Manual has the pages of the manual. It may be nil.
	Manual fs.FS
	// Restart replaces the process with a new run of the same command, and returns only if that
	// fails. It may be nil.
	Restart func() error
	// DieOfInterrupt, if not nil, ends the process by SIGINT. bash continues a script after Ctrl-C unless its
	// command has died of that signal.
	DieOfInterrupt func()

	// HTTPTimeout is the default of --timeout for HTTP, 10 s if it is 0.
	HTTPTimeout time.Duration

	// The remaining fields are set by flags: see FormatFlag and KafkaFlags.
	Format  string
	Brokers []string
	TLS     TLSFlags
	User    string // name:password for Kafka, "" for none
	Timeout time.Duration
	// ReadCommitted is consume's --read-committed.
	ReadCommitted bool
	// DeletesPermanently makes the topics that the Kafka client deletes bypass the trash.
	DeletesPermanently bool
}

// Getenv returns an environment variable, or def if it is unset or empty.
func (a *Invocation) Getenv(name, def string) string {
	for _, kv := range a.Environ {
		if v, ok := strings.CutPrefix(kv, name+"="); ok && v != "" {
			return v
		}
	}
	return def
}

// LoadConfig loads the settings from the flags of cmd and the environment. A file argument is
// equivalent to --config.
func (a *Invocation) LoadConfig(cmd *cobra.Command, file ...string) (*config.Loaded, error) {
	if len(file) > 0 {
		if err := cmd.Flags().Set("config", file[0]); err != nil {
			return nil, UsageError{err, cmd.CommandPath()}
		}
	}
	loaded, err := config.Load(cmd.Flags(), a.Environ)
	if err != nil {
		return nil, HintedError{err, "'polylog config print' shows every setting, its value and its source", ExitUsage}
	}
	return loaded, nil
}

// Logger returns a logger on stderr with the configured level and format.
func (a *Invocation) Logger(c *config.Config) *slog.Logger {
	var level slog.Level
	if level.UnmarshalText([]byte(c.Log.Level)) != nil {
		level = slog.LevelInfo // unreachable: the configuration was validated
	}
	options := &slog.HandlerOptions{Level: level}
	if c.Log.Format == FormatJSON {
		return slog.New(slog.NewJSONHandler(a.Err, options))
	}
	return slog.New(slog.NewTextHandler(a.Err, options))
}
