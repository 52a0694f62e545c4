package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
)

// Exit codes. They are part of the interface: scripts rely on them.
const (
	exitOK          = 0
	exitFailed      = 1   // anything without a code of its own
	exitUsage       = 2   // the command line or the configuration is wrong
	exitUnreachable = 3   // no server answers
	exitNotFound    = 4   // the topic or group does not exist
	exitRefused     = 5   // the server refused
	exitIncomplete  = 6   // a review has found nothing, but could not check everything
	exitInterrupted = 130 // Ctrl-C
)

// usageError reports an invalid command line.
type usageError struct {
	err     error
	command string
}

func (e usageError) Error() string { return e.err.Error() }
func (e usageError) Unwrap() error { return e.err }

// hinted is an error with a hint for the user and an exit code.
type hinted struct {
	err  error
	hint string
	code int
}

func (e hinted) Error() string { return e.err.Error() }
func (e hinted) Unwrap() error { return e.err }

// unavailableError is the HTTP API's answer that it cannot serve a request now, as opposed to a refusal.
type unavailableError struct{ error }

func isUnavailable(err error) bool { return errors.As(err, new(unavailableError)) }

// about prefixes err with the kind and name of an object. It returns nil for nil.
func about(what, name string, err error) error {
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

// missing lists the Kafka error codes that exit with exitNotFound.
var missing = []kafkaclient.Code{kafkaclient.UnknownTopic, kafkaclient.UnknownTopicID, kafkaclient.GroupIDNotFound}

// explain returns the message, hint and exit code for an error.
func explain(err error) (message, hint string, code int) {
	var usage usageError
	var own hinted
	var answer *kafkaclient.Error
	var outage *kafkaclient.UnavailableError
	switch {
	case errors.As(err, &own):
		return err.Error(), own.hint, own.code
	case errors.As(err, &usage):
		return err.Error(), fmt.Sprintf("see '%s --help'", usage.command), exitUsage
	case errors.As(err, &outage):
		return err.Error(), "'polylog cluster status' shows which nodes are missing", exitRefused
	case errors.As(err, &answer):
		code = exitRefused
		if slices.Contains(missing, answer.Code) {
			code = exitNotFound
		}
		return err.Error(), hints[answer.Code], code
	case errors.Is(err, kafkaclient.ErrLoginRequired):
		return err.Error(), "log in with --user name:password, " + userEnv + " or a profile", exitUnreachable
	case distrusted(err) != "":
		return err.Error(), distrusted(err), exitUnreachable
	case errors.Is(err, kafkaclient.ErrUnreachable):
		return err.Error(), "'polylog serve' starts a server; --brokers or " + brokersEnv + " names another one", exitUnreachable
	case errors.Is(err, context.DeadlineExceeded):
		return "the server did not answer in time", "increase --timeout to wait longer", exitUnreachable
	}
	return err.Error(), "", exitFailed
}
