package shovel

import (
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// userIDRule returns the function that decides whether a message keeps its user-id, or nil if
// all messages do. A user-id that the destination would refuse is removed, because its message
// would block the shovel permanently.
func (sh *shovel) userIDRule(from, to *client.URI, ack link.AckMode) func(id []byte) bool {
	switch {
	case to.Local() && to.Password == "": // no login, so the destination checks nothing
		if from.Local() {
			return nil // this server checked the user-id when the message was published
		}
		return func([]byte) bool { return false }
	case to.Local():
		return func(id []byte) bool {
			u := sh.opts.Broker.Metadata.User(to.User)
			return string(id) == to.User || u != nil && u.HasTag(rabbit.ImpersonatorTag)
		}
	case sh.userIDRefused, ack != link.OnConfirm: // without confirms, a refusal would lose the messages in transit
		return func(id []byte) bool { return string(id) == to.User }
	}
	return nil
}

// noteRefusedUserID checks whether a session ended because the destination refused a user-id.
// That is the only way to learn that a remote user is not an impersonator.
func (sh *shovel) noteRefusedUserID(err error) {
	const preconditionFailed = 406
	closed, ok := errors.AsType[*client.ClosedError](err)
	if ok && closed.Code == preconditionFailed && strings.Contains(closed.Text, "user_id") && !sh.userIDRefused {
		sh.userIDRefused = true
		sh.log.Warn("the destination refuses other users' user-id, so the shovel removes it: give the destination's user the tag impersonator to keep it")
	}
}
