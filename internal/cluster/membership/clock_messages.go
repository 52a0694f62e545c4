package membership

import (
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// The services by which nodes compare and reset clocks, from data format 3 on (docs/format/member.md).
const (
	clockAskService    = "clock-ask"
	clockAnswerService = "clock-answer"
	clockResetService  = "clock-reset"
)

// NodeClock is what a node knows about its own time.
type NodeClock struct {
	Node record.NodeID
	// Offset is how far the machine's clock is ahead of cluster time; 0 within ClockTolerance.
	Offset time.Duration
	// Ahead is replica.Host.GroupsAhead.
	Ahead []replica.GroupAhead
}

func (n *NodeClock) wrong() bool { return n.Offset != 0 || len(n.Ahead) > 0 }

func nodeClockFields(f *codec.Fields, n *NodeClock) {
	codec.Uint(f, &n.Node)
	codec.Int(f, &n.Offset)
	codec.List(f, &n.Ahead, math.MaxInt32, func(f *codec.Fields, g *replica.GroupAhead) {
		codec.Uint(f, &g.Group)
		codec.Int(f, &g.By)
	})
}

// clockQuestion asks a node for its time.
type clockQuestion struct {
	from NodeClock
	sent time.Duration // the sender's monotonic time
}

func (q *clockQuestion) fields(f *codec.Fields) {
	nodeClockFields(f, &q.from)
	codec.Int(f, &q.sent)
}

// clockAnswer answers a clockQuestion.
type clockAnswer struct {
	from NodeClock
	sent time.Duration // of the question
	// machine is the uncorrected clock in ms since the Unix epoch, so that one node's error cannot
	// come back as another's vote.
	machine int64
	// agreed is set if machine - from.Offset goes back to an agreement.
	agreed bool
	// voters is the number of metadata voters. A node that is catching up may know too few.
	voters uint32
	// others are the nodes with a wrong time that have lately asked the sender.
	others []NodeClock
}

func (a *clockAnswer) fields(f *codec.Fields) {
	nodeClockFields(f, &a.from)
	codec.Int(f, &a.sent)
	codec.Int(f, &a.machine)
	f.Bool(&a.agreed)
	codec.Uint(f, &a.voters)
	codec.List(f, &a.others, member.MaxNodes, nodeClockFields)
}

// decodes reports whether body is a well-formed message with the given fields.
func decodes(body []byte, fields func(*codec.Fields)) bool {
	r := codec.NewReader(body)
	r.Fields(fields)
	return r.Close() == nil
}
