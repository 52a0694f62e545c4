package monitorcmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const (
	// matchesPerRequest is the most matches that the server returns at a time.
	matchesPerRequest = 100
	// excerptLength is how many characters of a key or value a narrow table shows.
	excerptLength = 60
	// unsearchedShown is how many ranges a narrow listing has for each reason, and how many removals for each range.
	unsearchedShown = 5
)

func (a *app) messageCommand() *cobra.Command {
	return command.Noun("message", "Find a message in any topic, queue or stream", a.messageFind())
}

// messageSearch holds the arguments of 'message find'.
type messageSearch struct {
	text, key, id, in string
	since             time.Duration
	cold              bool
	limit             int
}

func (a *app) messageFind() *cobra.Command {
	var c command.APIClient
	var s messageSearch
	cmd := &cobra.Command{
		Use: "find [TEXT...]", Short: "Search for messages, and show what has become of them", Args: command.Args(0, -1),
		Long: "Search the topics, queues and streams that you may read, newest first, and list what could not be searched.\n" +
			"Nothing is consumed. TEXT has the syntax of the console's filter, and ignores case and JSON's escapes.\n" +
			"Values with a schema are searched as JSON, and those with the content encoding gzip or deflate are decompressed.\n" +
			"The command fails if some messages were unreadable.",
		Example: "  polylog message find Müller --since 1h\n  polylog message find --key A-58213 --in orders\n  polylog message find --id 0/1234 --in work",
		RunE: func(cmd *cobra.Command, words []string) error {
			s.text = strings.Join(words, " ")
			if s.text == "" && s.key == "" && s.id == "" {
				return command.Usage(errors.New("say what to find: TEXT, --key or --id"), cmd.CommandPath())
			}
			if s.limit < 0 || s.since < 0 {
				return command.Usage(errors.New("--num and --since must not be negative"), cmd.CommandPath())
			}
			found, err := a.searchMessages(cmd.Context(), &c, &s)
			if err != nil && len(found.Matches) == 0 {
				return err
			}
			shown := a.Show(found, func(w io.Writer, wide bool) error { return a.printSearch(w, found, wide, err == nil) })
			if slices.ContainsFunc(found.Unsearched, func(u apitypes.Unsearched) bool { return u.Reason == apitypes.UnsearchedUnreadable }) {
				return cmp.Or(err, shown, error(command.Hinted(errors.New("some messages could not be read"),
					"'polylog health' shows why", command.ExitRefused)))
			}
			return cmp.Or(err, shown)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.key, "key", "", "the whole key or routing key")
	f.StringVar(&s.id, "id", "", "a message id of SQS, SNS or AMQP, or a Redis entry id; with --in, also PARTITION/OFFSET")
	f.StringVar(&s.in, "in", "", "the topic, queue or stream to search; by default all of the vhost")
	f.DurationVar(&s.since, "since", 0, "search only the messages that were written within this time, such as 1h")
	f.BoolVar(&s.cold, "cold", false, "also read the records that only object storage has")
	f.IntVarP(&s.limit, "num", "n", matchesPerRequest, "stop after this many matches; 0 means never")
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

// searchMessages requests the parts of a search until it ends, and joins them. After an error it
// also returns what it has found.
func (a *app) searchMessages(ctx context.Context, c *command.APIClient, s *messageSearch) (*apitypes.Search, error) {
	path := c.Path("messages", "", "")
	for _, p := range [][2]string{{"text", s.text}, {"key", s.key}, {"id", s.id}, {"in", s.in}} {
		if p[1] != "" {
			path = command.WithQuery(path, p[0], p[1])
		}
	}
	path = command.WithQuery(command.WithQuery(path, "since", s.since.String()), "cold", strconv.FormatBool(s.cold))
	c.KeepAlive = true
	defer c.Progress.Clear()
	all := &apitypes.Search{Matches: []apitypes.Match{}, Unsearched: []apitypes.Unsearched{}}
	began, printer := time.Now(), command.ProgressPrinter{Line: &c.Progress, Stderr: a.Err}
	for {
		room := matchesPerRequest
		if s.limit > 0 {
			room = min(room, s.limit-len(all.Matches))
		}
		var part apitypes.Search
		err := c.Ask(ctx, "GET", command.WithQuery(command.WithQuery(path, "max", strconv.Itoa(room)), "cursor", all.Cursor), nil, &part)
		if err != nil {
			return all, err
		}
		part.Matches, part.Unsearched = append(all.Matches, part.Matches...), append(all.Unsearched, part.Unsearched...)
		part.Opaque.Add(all.Opaque)
		*all = part
		if all.Cursor == "" || s.limit > 0 && len(all.Matches) >= s.limit {
			slices.SortStableFunc(all.Matches, func(x, y apitypes.Match) int { return cmp.Compare(y.Written, x.Written) })
			return all, nil
		}
		printer.Verb = fmt.Sprintf("searching, %d found", len(all.Matches))
		printer.Show(&apitypes.Progress{Bytes: all.Bytes, TotalBytes: all.Bytes + all.Remaining}, time.Since(began))
	}
}

// printSearch prints the matches to w, and the extent of the search to stderr.
func (a *app) printSearch(w io.Writer, found *apitypes.Search, wide, succeeded bool) error {
	if len(found.Matches) > 0 {
		t := command.NewTable(w, "WRITTEN", "IN", "POSITION", "STATE", "KEY OR ID", "VALUE")
		for i := range found.Matches {
			m := &found.Matches[i]
			written, value := "", "(not available)"
			if m.Read {
				written, value = time.UnixMilli(m.Written).UTC().Format(time.RFC3339), excerptOf(m.Content(), wide)
			}
			t.Row(written, m.Name, fmt.Sprintf("%d/%d", m.Partition, m.Offset), m.StateText(), cmp.Or(excerptOf(m.Key, wide), m.ID), value)
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.Err, "%d found among the %s searched (%s)\n",
		len(found.Matches), command.Plural(int(found.Records), "message"), display.Size(found.Bytes))
	if found.Cursor != "" && succeeded {
		fmt.Fprintln(a.Err, "the search has stopped there; --num 0 searches to the end")
	}
	if found.Undecoded > 0 {
		fmt.Fprintf(a.Err, "searched as stored, because the schema does not fit: %s\n", command.Plural(int(found.Undecoded), "value"))
	}
	if text := found.Opaque.Text(); text != "" {
		fmt.Fprintf(a.Err, "values that could not be searched as text: %s\n", text)
	}
	printUnsearched(a.Err, found.Unsearched, wide)
	return nil
}

// printUnsearched lists the unsearched ranges by their reasons.
func printUnsearched(w io.Writer, all []apitypes.Unsearched, wide bool) {
	var details []string
	byDetail := map[string][]*apitypes.Unsearched{}
	for i := range all {
		u := &all[i]
		if byDetail[u.Detail] == nil {
			details = append(details, u.Detail)
		}
		byDetail[u.Detail] = append(byDetail[u.Detail], u)
	}
	for _, detail := range details {
		fmt.Fprintf(w, "not searched: %s\n", detail)
		for i, u := range byDetail[detail] {
			if i == unsearchedShown && !wide {
				fmt.Fprintf(w, "  and %d more; -o wide lists them\n", len(byDetail[detail])-i)
				break
			}
			if u.Name != "" {
				fmt.Fprintf(w, "  %s\n", strings.TrimSpace(strconv.Quote(u.Name)+" "+u.Range()))
			}
			if limit := unsearchedShown; len(u.Removals) > 0 {
				if wide {
					limit = len(u.Removals)
				}
				fmt.Fprintf(w, "    removed: %s\n", u.RemovalsText(limit))
			}
		}
	}
}

// excerptOf returns text as it is and other bytes in hex, and shortens them for a narrow table.
func excerptOf(b *apitypes.Bytes, wide bool) string {
	if b == nil {
		return ""
	}
	text := []rune(b.Text + hex.EncodeToString(b.Base64))
	if len(text) > excerptLength && !wide {
		return string(text[:excerptLength-1]) + "…"
	}
	return string(text)
}
