package guardtest

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// A client on this machine that uses another host name is refused, with an error that names the
// setting that would allow it. All requests go to the test's own server; only their Host header
// differs.
func TestOtherHostNames(t *testing.T) {
	t.Parallel()
	const free = "127.0.0.1:0"
	c := config.Default()
	c.ListenOn(free)
	c.Cluster.Listen = free
	c.Data.Dir, c.Data.Shards, c.LocalHosts = "data", 2, "first.test, allowed.test"
	s, err := server.Start(t.Context(), serverOptions(t, c, vfs.NewMem()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	n := &node{Server: s, t: t}
	for _, x := range []struct {
		*protocol
		request []byte
	}{
		{&awsProtocol, awsRequest(&sqsService, "CreateQueue", `{"QueueName":"q"}`, "any", "any")},
		{&awsProtocol, awsRequest(&kinesisService, "DescribeAccountSettings", `{}`, "any", "any")},
		{&awsProtocol, awsRequest(&sqsService, "ListQueues", `{}`, "any", "any")},
		{&awsProtocol, awsRequest(&kinesisService, "ListStreams", `{}`, "any", "any")},
		{&awsProtocol, awsRequest(awsServices["dynamodb"], "ListTables", `{}`, "any", "any")},
		{&httpProtocol, httpRequest("GET /v1/users", "", "")},
		{&httpProtocol, httpRequest("GET /api/users", basic("guest", "guest"), "")},
		{&httpProtocol, httpRequest("GET /login", "", "")},
	} {
		ask := func(host string) string {
			return n.ask(x.protocol, n.connect(x.protocol, ""), bytes.Replace(x.request, []byte("Host: localhost"), []byte("Host: "+host), 1))
		}
		if answer := ask("other.test:4566"); !strings.Contains(answer, "other.test") || !strings.Contains(answer, "the setting local-hosts") {
			t.Errorf("%.30q under another name: %.600s", x.request, answer)
		}
		if answer := ask("allowed.test\r\nX-Forwarded-For: 192.0.2.1"); !strings.Contains(answer, "a proxy has forwarded") {
			t.Errorf("%.30q through a proxy: %.600s", x.request, answer)
		}
		answer := ask("Allowed.test:4566")
		if !strings.HasPrefix(answer, "200 "+http.StatusText(http.StatusOK)) || strings.Contains(answer, "local-hosts") {
			t.Errorf("%.30q under an allowed name: %.600s", x.request, answer)
		}
	}
}
