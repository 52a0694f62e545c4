package keylocks

import (
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// Two nodes that reconnect compare their activity directly (Locks.reset). But a cut can last, and either node can restart
// before it ends. So each also publishes its activity while the other is absent, by a way that does not need their connection.

// absencePeriod is how often a node that uses locks publishes that for each absent node.
const absencePeriod = time.Second

// Absence describes this node while it has no connection to another. Each field is the time since an event, or
// math.MaxInt64 if there was none.
type Absence struct {
	// Disconnected counts from the loss of the connection, or from this node's start.
	Disconnected time.Duration
	// AnyIdle counts from the latest use of a lock, and ExclusiveIdle from that of an exclusive one.
	AnyIdle, ExclusiveIdle time.Duration
}

// noteUse counts keys or a hold of this node's clients.
func (l *Locks) noteUse(n int) {
	l.anyUse.running += n
	if !l.watching {
		l.watching = true
		l.o.Clock.AfterFunc(absencePeriod, l.publishAbsences)
	}
}

// publishAbsences repeats itself until the locks have been idle for a period.
func (l *Locks) publishAbsences() {
	others, now := l.o.Others(), l.o.Clock.Mono()
	absences := map[record.NodeID]Absence{}
	l.mu.Lock()
	idle := l.anyUse.idleFor(now)
	for _, node := range others {
		if p := l.peer(node); !p.connected && !p.publishing && !l.closed && idle <= now-p.lost {
			p.publishing, absences[node] = true, Absence{now - p.lost, idle, l.exclusiveUse.idleFor(now)}
		}
	}
	l.watching = idle < absencePeriod && !l.closed
	if l.watching {
		l.o.Clock.AfterFunc(absencePeriod, l.publishAbsences)
	}
	l.mu.Unlock()
	for _, node := range others {
		if a, ok := absences[node]; ok {
			l.o.Absent(node, a, func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.peer(node).publishing = false
			})
		}
	}
}
