package replica

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrNotLeader matches every NotLeaderError. The proposal was not and will not be
	// applied.
	ErrNotLeader = errors.New("not the leader")

	// ErrUnknown means that the proposal entered the log and may or may not commit:
	// leadership or the disk was lost, or the commit timed out.
	ErrUnknown = errors.New("the outcome is unknown")

	// ErrBusy means that the group's byte limit for proposals is reached, or that nothing has
	// committed for a long time. The proposal was not and will not be applied.
	ErrBusy = errors.New("too many bytes in flight")

	// ErrTooLarge means that the proposal alone exceeds the maximum entry size.
	ErrTooLarge = errors.New("too large for one entry")

	// ErrNoRoom means that the disk may lack space for a proposal this large. It was not
	// and will not be applied.
	ErrNoRoom = errors.New("not enough disk space for a write of this size")

	// ErrStopped means that the host or the group has stopped, or that its
	// disk failed. The proposal was not and will not be carried out.
	ErrStopped = errors.New("the group has stopped")

	// ErrRefused means that a membership change or leadership transfer is not possible
	// now: another is in progress, a member has not caught up, or the request is
	// invalid.
	ErrRefused = errors.New("the change of members was refused")

	// ErrDiskHangs is passed to Options.Fatal when writes have long been stalled and the
	// other members proceed without this node. The process should exit without closing
	// the store, which would block.
	ErrDiskHangs = errors.New("the disk hangs")

	// ErrOtherReplica means that the node still has the data of an earlier replica of
	// the group, which must be removed first.
	ErrOtherReplica = errors.New("the node has an earlier replica of the group")
)

// NotLeaderError is returned for an operation that needs the leader.
type NotLeaderError struct {
	// Leader is the current leader, 0 if unknown.
	Leader record.NodeID
}

func (e NotLeaderError) Error() string {
	if e.Leader == 0 {
		return "not the leader; no leader is known"
	}
	return fmt.Sprintf("not the leader; node %d is", e.Leader)
}

// Is makes errors.Is(err, ErrNotLeader) hold.
func (NotLeaderError) Is(target error) bool { return target == ErrNotLeader }
