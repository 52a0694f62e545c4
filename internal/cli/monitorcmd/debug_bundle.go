package monitorcmd

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

func (a *app) debugBundle() *cobra.Command {
	var c command.APIClient
	var seconds int
	cmd := &cobra.Command{
		Use: "bundle [FILE]", Short: "Collect health, metrics, logs and profiles of all nodes into one archive", Args: command.Args(0, 1),
		Long: "Observe all nodes that answer, and write a zip archive without secrets and messages. It needs an administrator.\n" +
			"FILE must not exist; the default is polylog-bundle-DATE-TIME.zip. The archive's README says where to look first.",
		Example: "  polylog debug bundle\n  polylog debug bundle slow.zip --seconds 30",
		RunE: func(cmd *cobra.Command, args []string) error {
			if seconds < 1 || seconds > diagnostics.MaxSeconds {
				return command.Hinted(fmt.Errorf("--seconds must be 1 to %d", diagnostics.MaxSeconds), "", command.ExitUsage)
			}
			path := diagnostics.FileName(time.Now())
			if len(args) > 0 {
				path = args[0]
			}
			return a.saveBundle(cmd.Context(), &c, path, seconds)
		},
	}
	cmd.Flags().IntVar(&seconds, "seconds", diagnostics.DefaultSeconds, "for how long the nodes are observed")
	return a.APIFlags(cmd, &c)
}

// saveBundle leaves no file behind unless the archive is complete.
func (a *app) saveBundle(ctx context.Context, c *command.APIClient, path string, seconds int) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return command.Hinted(err, "name a new file in a folder that you may write", command.ExitFailed)
	}
	var summary diagnostics.Summary
	size, err := a.downloadBundle(ctx, c, file, seconds)
	if err == nil {
		summary, err = readSummary(file, size)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(path) // the first error matters more
		return err
	}
	for _, m := range summary.Missing {
		fmt.Fprintf(a.Err, "node %d did not answer: %s\n", m.Node, m.Reason)
	}
	_, err = fmt.Fprintf(a.Out, "wrote %s (%s), with %s of %d\n",
		path, display.Size(size), command.Plural(len(summary.Nodes), "node"), len(summary.Nodes)+len(summary.Missing))
	return err
}

// downloadBundle shows its progress each second. It fails if the server is silent for longer than the nodes may take.
func (a *app) downloadBundle(ctx context.Context, c *command.APIClient, file *os.File, seconds int) (size int64, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	fmt.Fprintf(a.Err, "observing the nodes for %s\n", command.Plural(seconds, "second"))
	ended := make(chan error, 1)
	go func() { ended <- fetchBundle(ctx, c, file, seconds) }()
	defer c.Progress.Clear()
	printer := command.ProgressPrinter{Line: &c.Progress, Stderr: a.Err, Verb: "collecting"}
	patience := time.Duration(seconds)*time.Second + diagnostics.CollectTime + c.Limit
	began, heard, ticker := time.Now(), time.Now(), time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case err := <-ended:
			if err != nil {
				return 0, cmp.Or(context.Cause(ctx), err)
			}
			return file.Seek(0, io.SeekEnd)
		case <-ticker.C:
		}
		if info, err := file.Stat(); err == nil && info.Size() > size {
			size, heard = info.Size(), time.Now()
		}
		if time.Since(heard) > patience {
			silent := fmt.Errorf("the server has sent nothing for %s", patience)
			cancel(command.Hinted(silent, "ask another node with --http", command.ExitUnreachable))
		}
		printer.Show(&apitypes.Progress{Bytes: size}, time.Since(began))
	}
}

func fetchBundle(ctx context.Context, c *command.APIClient, w io.Writer, seconds int) error {
	answer, err := c.Send(ctx, http.MethodGet, fmt.Sprintf("/v1/debug/bundle?seconds=%d", seconds), nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(answer.Body, command.MaxResponse)) // the status is enough without it
		return command.RefusedBy(answer, body)
	}
	if _, err := io.Copy(w, answer.Body); err != nil {
		return fmt.Errorf("saving the bundle: %w", err)
	}
	return nil
}

func readSummary(file io.ReaderAt, size int64) (summary diagnostics.Summary, _ error) {
	archive, err := zip.NewReader(file, size)
	if err != nil {
		return summary, fmt.Errorf("the server has not sent a complete archive: %w", err)
	}
	text, err := fs.ReadFile(archive, diagnostics.SummaryFile)
	if err != nil {
		return summary, fmt.Errorf("the server has not sent a debug bundle: %w", err)
	}
	err = json.Unmarshal(text, &summary)
	return summary, err
}
