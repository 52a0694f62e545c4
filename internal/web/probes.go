package web

import (
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
)

// alive returns the reason why the process should be restarted, or "" if it is healthy.
func alive(n ops.Node) string {
	if n.State() == ops.Failed {
		return "the server has failed: its log says why"
	}
	return ""
}

// ready returns the reason why clients should not be routed to this node, or "" if the node is
// ready.
func ready(n ops.Node) string {
	if state := n.State(); state != ops.Serving {
		return "the server is " + state.String()
	}
	if n.Broker().Metadata.CutOff() {
		return "the node has no contact with a majority of its cluster"
	}
	// A memory limit of one byte stands for 0%, which an operator sets to block publishers. The
	// node then stays ready, so that consumers can still connect.
	if m := n.Broker().Health().Memory; m.Low && m.Limit > 1 {
		return "the server is low on memory and refuses messages: see memory.refuse-above"
	}
	status := n.Members().Status()
	return status.Lag(n.Broker().NodeID())
}

// answerProbe answers a probe.
func answerProbe(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if why != "" {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintln(w, why)
		return
	}
	fmt.Fprintln(w, "ok")
}
