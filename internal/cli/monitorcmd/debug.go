package monitorcmd

import (
	"fmt"
	"io"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

func (a *app) debugCommand() *cobra.Command {
	return command.Noun("debug", "Collect a debug bundle, or look inside the files of a data folder",
		a.debugBundle(),
		a.dumpNoun("wal", "Files of the write-ahead log (*.wal)", "FILE...", wal.Dump),
		a.dumpNoun("segment", "Data files and run indexes of segments", "FILE...", segment.Dump),
		a.dumpNoun("object", "Tiered objects, in a bucket's folder or downloaded", "FILE...", store.DumpObject),
		a.dumpNoun("checkpoint", "The checkpoint, a folder; the server must be stopped", "FOLDER", checkpoint.Dump),
		a.dumpNoun("registry", "The schema registry in a checkpoint folder; the server must be stopped", "FOLDER", dumpRegistry),
		a.dumpNoun("jobs", "Jobs, their tasks, and SQL's streams and tables in a checkpoint folder; the server must be stopped", "FOLDER", dumpJobs),
	)
}

// dumpNoun returns the dump command for one kind of file.
func (a *app) dumpNoun(name, short, args string, dump func(vfs.FS, string, io.Writer) error) *cobra.Command {
	return command.Noun(name, short, &cobra.Command{
		Use: "dump " + args, Short: "Print the contents of a file", Args: command.Args(1, -1),
		Long: "Print the contents of a file. Nothing is changed.",
		RunE: func(_ *cobra.Command, paths []string) error {
			for _, path := range paths {
				if len(paths) > 1 {
					fmt.Fprintf(a.Out, "== %s\n", path)
				}
				if err := dump(osfs.New(), path, a.Out); err != nil {
					return dumpHint(path, err)
				}
			}
			return nil
		},
	})
}

// dumpHint adds a hint to an error from reading path.
func dumpHint(path string, err error) error {
	switch {
	case syserr.Is(err, syscall.EISDIR):
		return command.Hinted(err, "name the files in it: "+filepath.Join(path, "*"), command.ExitUsage)
	case syserr.Is(err, syscall.EAGAIN): // the folder is locked
		return command.Hinted(err, "a server uses the folder: stop it first, or look at a copy", command.ExitFailed)
	}
	return err
}
