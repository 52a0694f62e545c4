package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
)

// alive returns the reason why the process should be restarted, or "" if it is healthy.
func alive(n ops.Node) string {
	if n.State() == ops.Failed {
		return "the server has failed: its log says why"
	}
	return ""
}

// audience is the kind of client that a readiness probe asks for.
type audience string

const (
	anyClients audience = ""
	consumers  audience = "consumers"
	producers  audience = "producers"
)

// answerReadiness answers /readyz.
func answerReadiness(w http.ResponseWriter, r *http.Request, n ops.Node) {
	switch clients := audience(r.URL.Query().Get("for")); clients {
	case anyClients, consumers, producers:
		answerProbe(w, ready(n, clients))
	default:
		http.Error(w, "the query parameter 'for' must be consumers or producers", http.StatusBadRequest)
	}
}

// ready returns the reason why clients should not be routed to this node, or "" if the node is
// ready.
func ready(n ops.Node, clients audience) string {
	if state := n.State(); state != ops.Serving {
		return "the server is " + state.String()
	}
	return cmp.Or(n.Members().NotServing(), alarm(n.Broker(), clients), n.Members().NotReady())
}

// alarm describes the alarm that should keep the clients away, or returns "".
func alarm(b *broker.Broker, clients audience) string {
	switch clients {
	case consumers: // they end an alarm by draining the queues
	case producers:
		if err := b.Alarm(); errors.Is(err, broker.ErrStorage) {
			return broker.ErrStorage.Error() // the cause may name files, and probes need no login
		} else if err != nil {
			return err.Error()
		}
		fallthrough
	case anyClients: // a node at a limit of 0 % stays ready, so that consumers can still connect
		if h := b.Health(); h.ForwardsForMemory {
			return "the server is low on memory, and passes messages on to the other nodes: see memory.refuse-above"
		} else if h.Memory.Exhausted() {
			return "the server is low on memory and refuses messages: see memory.refuse-above"
		}
	}
	return ""
}

// answerProbe answers a probe.
func answerProbe(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
