package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// mirrorPollTime is the pause between two looks at a mirror whose topics are about to open.
const mirrorPollTime = 200 * time.Millisecond

// mirrorAction is a command that acts on a mirror.
type mirrorAction struct {
	*cobra.Command
	client command.APIClient
	asked  apitypes.MirrorAction
	// done is the outcome in words, with a %s for the number of topics. none, if set, replaces it for no topics.
	done, none string
	stderr     io.Writer
	// finish, if not nil, runs after the server has accepted the action, and may change done and none.
	finish func(ctx context.Context, name string, topics []apitypes.MirrorTopic) error
}

func (a *app) newMirrorAction(verb, short, done string, takesTopics bool) *mirrorAction {
	m := &mirrorAction{Command: &cobra.Command{Use: verb + " NAME", Short: short, Args: command.Args(1, 1)}, done: done}
	if takesTopics {
		m.Use, m.Args = m.Use+" [TOPIC...]", command.Args(1, -1)
		command.VhostFlag(m.Command, &m.client)
	}
	m.RunE = func(cmd *cobra.Command, args []string) error {
		var change apitypes.MirrorChange
		m.asked.Topics, m.stderr = args[1:], a.Err
		if err := m.client.Ask(cmd.Context(), "POST", m.client.Path("mirrors", args[0], verb), &m.asked, &change); err != nil {
			return err
		}
		if m.finish != nil && !m.asked.DryRun {
			if err := m.finish(cmd.Context(), args[0], change.Topics); err != nil {
				return err
			}
		}
		return a.Show(change, func(w io.Writer, _ bool) error {
			count := command.Plural(len(change.Topics), "topic")
			if len(change.Unverified) > 0 {
				fmt.Fprintf(w, "warning: could not compare %q with the source; if that was restored from a backup, "+
					"it may have other records below the switch, which are not saved\n", change.Unverified)
			}
			for _, warning := range change.Warnings {
				fmt.Fprintln(w, "warning:", warning)
			}
			if outcome := fmt.Sprintf(m.done, count); !m.asked.DryRun {
				_, err := fmt.Fprintf(w, "mirror %s: %s\n", args[0], cmp.Or(command.TextIf(m.none, len(change.Topics) == 0), outcome))
				return err
			}
			if m.asked.AcceptRollback {
				return showRollback(w, change.Rollback)
			}
			fmt.Fprintf(w, "nothing was changed; %s would concern %s\n", verb, count)
			if len(change.Topics) == 0 {
				return nil
			}
			return showMirrorTopics(w, change.Topics)
		})
	}
	m.Flags().BoolVar(&m.asked.DryRun, "dry-run", false, "show the topics that this concerns, and change nothing")
	a.FormatFlag(a.APIFlags(m.Command, &m.client))
	return m
}

// showRollback prints the result of a dry run that accepts a rollback.
func showRollback(w io.Writer, changes []string) error {
	if len(changes) == 0 {
		_, err := fmt.Fprintln(w, "nothing was changed; accepting the rollback would replace and remove nothing here")
		return err
	}
	_, err := fmt.Fprintf(w, "nothing was changed; accepting the rollback has these effects here:\n  %s\n", strings.Join(changes, "\n  "))
	return err
}

func (a *app) mirrorPause() *cobra.Command {
	return a.newMirrorAction("pause", "Stop copying until the mirror is resumed", "paused, with %s", false).Command
}

func (a *app) mirrorResume() *cobra.Command {
	m := a.newMirrorAction("resume", "Continue a paused or failed mirror, and retry its stopped topics", "resumed, and retrying %s", true)
	m.none = "resumed"
	m.Flags().BoolVar(&m.asked.AcceptGaps, "accept-gaps", false,
		"go on without the records that the source has removed before they were copied")
	m.Flags().BoolVar(&m.asked.AcceptRollback, "accept-rollback", false,
		"replace the definitions and state here with the older ones of a source that has gone back")
	return m.Command
}

func (a *app) mirrorPromote() *cobra.Command {
	m := a.newMirrorAction("promote", "Open topics for writes once their source is quiet and all is copied", "promoted %s", true)
	m.none = "no topic was left to promote"
	m.Long = "Move the consumers first. After this command, producers that have moved get an error that they retry.\n" +
		"A topic opens when its source has had no write for 5 s, has no open transaction, and all is copied.\n" +
		"The command waits for that. If --timeout or a signal ends it, the promotion goes on; --cancel ends it."
	m.Flags().BoolVar(&m.asked.Cancel, "cancel", false, "cancel the promotion of the topics that have not opened")
	wait := m.Flags().Bool("wait", true, "wait until the topics are open")
	m.finish = func(ctx context.Context, name string, _ []apitypes.MirrorTopic) error {
		switch {
		case m.asked.Cancel:
			m.done, m.none = "cancelled the promotion of %s", "no topic was being promoted"
		case !*wait:
			m.done = "promoting %s"
		default:
			return m.awaitOpen(ctx, name, func(t *apitypes.MirrorTopic) bool {
				return len(m.asked.Topics) == 0 || t.Vhost == m.client.Tenant && slices.Contains(m.asked.Topics, t.Name)
			})
		}
		return nil
	}
	return m.Command
}

func (a *app) mirrorFailover() *cobra.Command {
	m := a.newMirrorAction("failover", "Open topics for writes now, because their source is gone", "failed over; opened %s", true)
	m.none = "failed over; no topic was left to open"
	m.Long = "Open topics for writes now, with what has been copied, and abort their open transactions. This cannot be\n" +
		"undone. --dry-run shows how far the copies are behind; 'mirror diverged' saves the rest if the source returns."
	return m.Command
}

func (a *app) mirrorDiverged() *cobra.Command {
	m := a.newMirrorAction("diverged", "Copy what the source has beyond the switch into TOPIC.diverged",
		"saved the diverged records of %s", true)
	m.none = "the source has no records beyond the switch"
	m.finish = func(ctx context.Context, name string, topics []apitypes.MirrorTopic) error {
		return m.awaitOpen(ctx, name, func(saved *apitypes.MirrorTopic) bool {
			return slices.ContainsFunc(topics, func(t apitypes.MirrorTopic) bool {
				return t.Vhost == saved.Vhost && t.SavedAs == saved.Name
			})
		})
	}
	return m.Command
}

func (a *app) mirrorDelete() *cobra.Command {
	m := a.newMirrorAction("delete", "Delete a mirror; its open topics stay", "deleted, with %s", false)
	m.Flags().BoolVar(&m.asked.DeleteTopics, "delete-topics", false,
		"also delete the topics that have not opened, and copied strings and items")
	return m.Command
}

// awaitOpen waits until the chosen topics of a mirror are open, and shows what they wait for.
// It gives up only if --timeout was given.
func (m *mirrorAction) awaitOpen(ctx context.Context, name string, chosen func(*apitypes.MirrorTopic) bool) error {
	defer m.client.Progress.Clear()
	poll := time.NewTicker(mirrorPollTime)
	defer poll.Stop()
	var last string
	var printed time.Time
	for started := time.Now(); ; {
		status, err := getMirror(ctx, &m.client, name)
		if err != nil {
			return err
		}
		closed := slices.DeleteFunc(status.Topics, func(t apitypes.MirrorTopic) bool { return t.Open() || !chosen(&t) })
		if len(closed) == 0 {
			return nil
		}
		if err := cannotOpen(status.State, closed); err != nil {
			return command.Hinted(err, "see 'polylog mirror status "+name+"'", command.ExitFailed)
		}
		waiting := fmt.Sprintf("waiting for %s; %s: %s",
			command.Plural(len(closed), "topic"), closed[0].Name, cmp.Or(closed[0].Reason, closed[0].State))
		if m.client.TimeoutFlag.Changed && time.Since(started) >= m.client.Limit {
			return command.Hinted(fmt.Errorf("after %s, still %s", m.client.Limit, waiting),
				"the mirror goes on; see 'polylog mirror status "+name+"'", command.ExitFailed)
		}
		// Without a terminal, each new reason gets a line, at most one in a second.
		m.client.Progress.Show("%s", waiting)
		if m.client.Progress.Terminal == nil && waiting != last && time.Since(printed) >= time.Second {
			last, printed = waiting, time.Now()
			fmt.Fprintln(m.stderr, waiting)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// cannotOpen returns why topics will not open without the operator, or nil.
func cannotOpen(state string, closed []apitypes.MirrorTopic) error {
	if state == apitypes.MirrorPaused || state == apitypes.MirrorFailed {
		return fmt.Errorf("the mirror is %s", state)
	}
	for i := range closed {
		if t := &closed[i]; t.State == apitypes.TopicStopped {
			return fmt.Errorf("the topic %s has stopped: %s", t.Name, t.Reason)
		}
	}
	return nil
}
