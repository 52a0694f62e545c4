package opstest

import (
	"strings"
	"testing"
)

// TestManagementAnswers pins the statuses and reasons of RabbitMQ's API, which its clients compare.
func TestManagementAnswers(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.api("PUT", "/v1/users/boss", `{"password":"secret","tags":["administrator"]}`)
	n.api("PUT", "/v1/users/boss/permission", `{"configure":"^own","write":"^own","read":"^own"}`)
	guest, boss := n.as("guest:guest"), n.as("boss:secret")
	for _, step := range []struct {
		by            *node
		request, body string
		status        int
		reason        string
	}{
		{guest, "PUT queues/%2F/q", `{"durable":true}`, 201, ""},
		{guest, "PUT queues/%2F/q", "", 204, ""},
		{guest, "PUT queues/%2F/q", `{"durable":false}`, 400, "inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'"},
		{guest, "PUT queues/%2F/amq.q", "", 401, "queue name 'amq.q' contains reserved prefix 'amq.*'"},
		{guest, "PUT queues/none/q", "", 404, "vhost_not_found"},
		{guest, "PUT queues/%2F/s", `{"arguments":{"x-queue-type":"stream"}}`, 400, "invalid property 'non-durable' for queue 's' in vhost '/'"},
		{guest, "PUT queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`, 201, ""},
		{guest, "DELETE queues/%2F/s/contents", "", 400, "queue.purge not supported by stream queues queue 's' in vhost '/'"},
		{guest, "PUT exchanges/%2F/x", `{"type":"odd"}`, 400, "unknown exchange type 'odd'"},
		{guest, "PUT exchanges/%2F/amq.x", "", 401, "exchange name 'amq.x' contains reserved prefix 'amq.*'"},
		{guest, "DELETE exchanges/%2F/amq.topic", "", 401, "deletion of system exchange 'amq.topic' in vhost '/' not allowed"},
		{guest, "PUT exchanges/%2F/x", "", 201, ""},
		{guest, "POST bindings/%2F/e/x/q/none", "", 404, "no queue 'none' in vhost '/'"},
		{guest, "POST bindings/%2F/e/amq.default/q/q", "", 401, "operation not permitted on the default exchange"},
		{guest, "POST bindings/%2F/e/x/q/q", `{"routing_key":"k"}`, 201, ""},
		{guest, "DELETE exchanges/%2F/x?if-unused=true", "", 400, "exchange 'x' in vhost '/' in use"},
		{boss, "DELETE queues/%2F/q", "", 401, "access to queue 'q' in vhost '/' refused for user 'boss'"},
		{boss, "DELETE queues/%2F/q/contents", "", 401, "access to queue 'q' in vhost '/' refused for user 'boss'"},
		{boss, "DELETE bindings/%2F/e/x/q/q/k", "", 401, "access to queue 'q' in vhost '/' refused for user 'boss'"},
		{boss, "PUT exchanges/%2F/own", `{"arguments":{"alternate-exchange":"x"}}`, 401, "access to exchange 'x' in vhost '/' refused for user 'boss'"},
		{boss, "PUT queues/%2F/own", `{"arguments":{"x-dead-letter-exchange":"x"}}`, 401, "access to exchange 'x' in vhost '/' refused for user 'boss'"},
		{guest, "DELETE bindings/%2F/e/x/q/q/k", "", 204, ""},
		{guest, "DELETE exchanges/%2F/x?if-unused=true", "", 204, ""},
		{guest, "DELETE queues/%2F/q", "", 204, ""},
	} {
		method, path, _ := strings.Cut(step.request, " ")
		status, reason := step.by.tryAPI(method, "/api/"+path, step.body)
		if reason != "" {
			reason = decoded[struct{ Reason string }](n, reason).Reason
		}
		if status != step.status || reason != step.reason {
			t.Errorf("%s %s: %d %q, want %d %q", step.request, step.body, status, reason, step.status, step.reason)
		}
	}
}
