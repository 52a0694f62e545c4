package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// Exit codes. They are part of the interface: scripts rely on them.
const (
	ExitOK          = 0
	ExitFailed      = 1   // anything without a code of its own
	ExitUsage       = 2   // the command line or the configuration is wrong
	ExitUnreachable = 3   // no server answers
	ExitNotFound    = 4   // the topic or group does not exist
	ExitRefused     = 5   // the server refused
	ExitIncomplete  = 6   // a review has found nothing, but could not check everything
	ExitInterrupted = 130 // Ctrl-C
)

// UsageError reports an invalid command line.
type UsageError struct {
	err     error
	command string
}

// Usage returns a UsageError whose hint refers to the help of the command with the given path.
func Usage(err error, commandPath string) UsageError { return UsageError{err, commandPath} }

func (e UsageError) Error() string { return e.err.Error() }
func (e UsageError) Unwrap() error { return e.err }

// HintedError is an error with a hint for the user and an exit code.
type HintedError struct {
	Err  error
	Hint string
	Code int
}

// Hinted adds a hint, which may be empty, and an exit code to an error.
func Hinted(err error, hint string, code int) HintedError { return HintedError{err, hint, code} }

func (e HintedError) Error() string { return e.Err.Error() }
func (e HintedError) Unwrap() error { return e.Err }

// unavailableError is the HTTP API's answer that it cannot serve a request now, as opposed to a refusal.
type unavailableError struct{ error }

// IsUnavailable reports whether the HTTP API has answered that it cannot serve the request now.
func IsUnavailable(err error) bool { return errors.As(err, new(unavailableError)) }

// ErrorAbout prefixes err with the kind and name of an object. It returns nil for nil.
func ErrorAbout(what, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", what, name, err)
}

// hints maps Kafka error codes to advice for the user.
var hints = map[kafkaclient.Code]string{
	kafkaclient.UnknownTopic:       "'polylog topic list' shows the existing ones, 'polylog topic create' creates one",
	kafkaclient.TopicAlreadyExists: "--if-not-exists ignores this",
	kafkaclient.InvalidConfig:      "'polylog topic describe NAME --format wide' shows all settings and their values",
	kafkaclient.OffsetOutOfRange:   "'polylog topic describe' shows which offsets are kept; --offset start begins at the first",
	kafkaclient.StorageError:       "'polylog health' names the cause: a full or failing disk, or a bucket that is down or lacks an object; if it names none, the message is too large for the free space",
	kafkaclient.GroupIDNotFound:    "'polylog group list' shows the existing ones; a Redis group needs --stream",
	kafkaclient.LeaderNotAvailable: "'polylog cluster status' shows the cause",
	kafkaclient.NoCoordinator:      "'polylog cluster status' shows the cause",
	kafkaclient.NonEmptyGroup:      "stop its consumers first; 'polylog group describe' shows them",
	kafkaclient.UnknownMemberID:    "stop its consumers first; 'polylog group describe' shows them",
}

// missing lists the Kafka error codes that exit with ExitNotFound.
var missing = []kafkaclient.Code{kafkaclient.UnknownTopic, kafkaclient.UnknownTopicID, kafkaclient.GroupIDNotFound}

// Explain returns the message, hint and exit code for an error.
func Explain(err error) (message, hint string, code int) {
	var usage UsageError
	var own HintedError
	var answer *kafkaclient.Error
	var outage *kafkaclient.UnavailableError
	switch {
	case errors.As(err, &own):
		return err.Error(), own.Hint, own.Code
	case errors.As(err, &usage):
		return err.Error(), fmt.Sprintf("see '%s --help'", usage.command), ExitUsage
	case errors.As(err, &outage):
		return err.Error(), "'polylog cluster status' shows which nodes are missing", ExitRefused
	case errors.As(err, &answer):
		code = ExitRefused
		if slices.Contains(missing, answer.Code) {
			code = ExitNotFound
		}
		return err.Error(), hints[answer.Code], code
	case errors.Is(err, kafkaclient.ErrLoginRequired):
		return err.Error(), "log in with --user name:password, " + UserEnv + " or a profile", ExitUnreachable
	case distrusted(err) != "":
		return err.Error(), distrusted(err), ExitUnreachable
	case errors.Is(err, kafkaclient.ErrUnreachable) && syserr.Is(err, syscall.ECONNRESET, syscall.EPIPE):
		return err.Error(), resetHint, ExitUnreachable
	case errors.Is(err, kafkaclient.ErrUnreachable):
		return err.Error(), "'polylog serve' starts a server; --brokers or " + brokersEnv + " names another one", ExitUnreachable
	case errors.Is(err, context.DeadlineExceeded):
		return "the server did not answer in time", "increase --timeout to wait longer", ExitUnreachable
	}
	return err.Error(), "", ExitFailed
}

// resetHint is for a Kafka port that resets connections, since Kafka's protocol cannot give a reason.
const resetHint = "a node refuses clients while it has no majority or a hung disk: 'polylog health' shows that, and --brokers or " +
	brokersEnv + " names another node"

// ExitError is the exit code of the user's command. Polylog adds no message to it.
type ExitError int

func (e ExitError) Error() string {
	return fmt.Sprintf("the command's exit code is %d", int(e))
}

// PrintError prints an error and its hint, and returns the exit code.
func (a *Invocation) PrintError(err error) int {
	message, hint, code := Explain(err)
	fmt.Fprintf(a.Err, "polylog: %s\n", message)
	if hint != "" {
		fmt.Fprintf(a.Err, "  %s\n", hint)
	}
	return code
}
