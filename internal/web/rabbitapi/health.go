package rabbitapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/store"
)

// aliveness reports whether a vhost can accept and deliver messages. It checks the known
// failure conditions instead of publishing a message.
func (a *api) aliveness(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	if why := alarm(q.broker); why != "" {
		fail(q.w, http.StatusServiceUnavailable, "failed", why)
		return
	}
	if why := a.node.Members().NotServing(); why != "" {
		q.unhealthy(why, nil)
		return
	}
	q.healthy(nil)
}

// alarm returns the reason why publishers are blocked, or "".
func alarm(b *broker.Broker) string {
	h := b.Health()
	if h.State == store.Dead {
		return "the storage has failed"
	}
	if low := h.Low(); low != nil {
		return "low on " + strings.Join(low, " & ") + ": publishers are blocked"
	}
	return ""
}

// checkAlarms also fails for a memory alarm that blocks no publisher, since monitors use it to find the node.
func (a *api) checkAlarms(q *request) {
	h := q.broker.Health()
	why, low := alarm(q.broker), h.Low()
	if h.Memory.Low && h.ForwardsForMemory {
		why, low = cmp.Or(why, "low on memory: the other nodes store this node's messages"), append(low, "memory")
	}
	if why == "" {
		q.healthy(nil)
		return
	}
	alarms := []any{}
	for _, resource := range low {
		alarms = append(alarms, map[string]string{"node": rabbit.NodeName(q.broker), "resource": resource})
	}
	q.unhealthy(why, map[string]any{"alarms": alarms})
}

// healthy responds that a check has passed.
func (q *request) healthy(with map[string]any) {
	answer := map[string]any{"status": "ok"}
	maps.Copy(answer, with)
	q.answer(answer)
}

func (q *request) unhealthy(reason string, with map[string]any) {
	answer := map[string]any{"status": "failed", "reason": reason}
	maps.Copy(answer, with)
	write(q.w, http.StatusServiceUnavailable, answer)
}

// checkFine handles the checks that always pass on a responding server.
func (a *api) checkFine(q *request) { q.healthy(nil) }

func (a *api) checkService(q *request) {
	if q.broker == nil {
		q.unhealthy("this rabbit node is not currently available to serve", nil)
		return
	}
	q.healthy(nil)
}

func (a *api) checkConnections(q *request) {
	open := a.rates.counts().Connections
	numbers := map[string]any{"limit": listen.Clients().Limit(), "connections": open}
	if listen.Clients().Full() {
		q.unhealthy("node connection limit is reached", numbers)
		return
	}
	q.healthy(numbers)
}

// checkReady tells load balancers whether the node serves AMQP clients.
func (a *api) checkReady(q *request) {
	switch {
	case q.broker == nil:
		q.unhealthy("the rabbit node is not currently available to serve", nil)
	case !slices.ContainsFunc(a.node.Listening(), func(l ops.Listener) bool { return l.Protocol == "amqp" }):
		q.unhealthy("no active listeners for AMQP/AMQPS", nil)
	case a.node.Members().NotServing() != "":
		q.unhealthy(a.node.Members().NotServing(), nil)
	case listen.Clients().Full():
		q.unhealthy("node connection limit is reached", map[string]any{"connections": a.rates.counts().Connections})
	default:
		q.healthy(nil)
	}
}

// spans maps the units of the certificate-expiration check to days.
var spans = map[string]int{"days": 1, "weeks": 7, "months": 30, "years": 365}

func (a *api) checkCertificates(q *request) {
	n, err := strconv.Atoi(q.r.PathValue("within"))
	days := spans[q.r.PathValue("unit")]
	switch {
	case days == 0:
		fail(q.w, http.StatusBadRequest, "bad_request", "Time unit not recognised. Supported units: days, weeks, months, years.")
		return
	case err != nil || n < 0 || n > 100_000:
		fail(q.w, http.StatusBadRequest, "bad_request", "Invalid expiration value.")
		return
	}
	soon, expired := time.Now().AddDate(0, 0, n*days), []any{}
	for _, l := range a.node.Listening() {
		if l.TLS && l.Expires.Before(soon) {
			host, port := hostPort(l.Address)
			expired = append(expired, map[string]any{
				"node": rabbit.NodeName(q.broker), "protocol": protocolOf(l), "interface": host, "port": port,
				"cert_expires_on": l.Expires.UTC().Format(time.RFC3339),
			})
		}
	}
	if len(expired) > 0 {
		q.unhealthy("Certificates expiring", map[string]any{"expired": expired})
		return
	}
	q.healthy(nil)
}

func (a *api) checkPort(q *request) {
	port, err := strconv.Atoi(q.r.PathValue("port"))
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "Invalid port")
		return
	}
	ports := []int{}
	for _, l := range a.listeners(q.broker) {
		ports = append(ports, l.Port)
	}
	if !slices.Contains(ports, port) {
		q.unhealthy("No active listener", map[string]any{"missing": port, "ports": ports})
		return
	}
	q.healthy(map[string]any{"port": port})
}

// protocolNames maps alternative protocol names to the canonical ones.
var protocolNames = map[string]string{
	"amqp091":       "amqp",
	"amqp0.9.1":     "amqp",
	"amqp-0-9-1":    "amqp",
	"amqps":         "amqp/ssl",
	"amqp/tls":      "amqp/ssl",
	"http/ssl":      "https",
	"amqp10":        "amqp",
	"amqp1.0":       "amqp",
	"amqp-1.0":      "amqp",
	"mqtts":         "mqtt/ssl",
	"mqtt/tls":      "mqtt/ssl",
	"web-mqtt":      "http/web-mqtt",
	"web-mqtt/tls":  "https/web-mqtt",
	"web-mqtt/ssl":  "https/web-mqtt",
	"stomps":        "stomp/ssl",
	"stomp/tls":     "stomp/ssl",
	"web-stomp":     "http/web-stomp",
	"web-stomp/tls": "https/web-stomp",
	"web-stomp/ssl": "https/web-stomp",
}

func (a *api) checkProtocol(q *request) {
	asked := q.r.PathValue("protocol")
	name, spoken := cmp.Or(protocolNames[asked], asked), []string{}
	for _, l := range a.listeners(q.broker) {
		spoken = append(spoken, l.Protocol)
	}
	if !slices.Contains(spoken, name) {
		q.unhealthy("No active listener", map[string]any{"missing": name, "protocols": spoken})
		return
	}
	q.healthy(map[string]any{"protocol": name})
}
