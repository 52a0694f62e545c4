package kinesis

import (
	"encoding/base64"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

var rewrite = flag.Bool("rewrite", false, "rewrite testdata/shapes.txt")

// client calls a service that has its own broker. It is also the service's authorizer and
// clock, whose monotonic time moves only with skip.
type client struct {
	clock.Clock
	t       testing.TB
	broker  *broker.Broker
	server  *aws.Server
	skipped atomic.Int64
	denied  atomic.Bool
}

const streamARN = "arn:aws:kinesis:us-east-1:000000000000:stream/s"

// newClient returns a client of a server that has the stream s.
func newClient(t testing.TB, shards int) *client {
	return newClientOn(t, brokertest.Running(t), shards)
}

func newClientOn(t testing.TB, b *broker.Broker, shards int) *client {
	c := &client{Clock: clock.System(), t: t, broker: b}
	c.server = aws.New(aws.Options{Services: []aws.Service{New(Options{Broker: c.broker, Access: c, Clock: c})}})
	c.want("CreateStream", fmt.Sprintf(`"ShardCount":%d`, shards), "{}")
	return c
}

func (c *client) Now() time.Time       { return c.Clock.Now().Add(c.Mono()) }
func (c *client) Mono() time.Duration  { return time.Duration(c.skipped.Load()) }
func (c *client) skip(d time.Duration) { c.skipped.Add(int64(d)) }

func (c *client) Authorize(access.Principal, access.Action, access.Resource) error {
	if c.denied.Load() {
		return access.ErrDenied
	}
	return nil
}

// request returns an HTTP request with these members, for the stream s unless they name
// another.
func (c *client) request(url, operation, members string) *http.Request {
	body := strings.TrimSuffix(`{"StreamName":"s",`+members, ",") + "}"
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("X-Amz-Target", "Kinesis_20131202."+operation)
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	return r
}

func (c *client) ask(operation, members string) answer {
	w := httptest.NewRecorder()
	c.server.ServeHTTP(w, c.request("/", operation, members))
	return answer(w.Body.String())
}

// want asks, and fails unless the answer has this part.
func (c *client) want(operation, members, part string) answer {
	c.t.Helper()
	a := c.ask(operation, members)
	if !a.has(part) {
		c.t.Fatalf("%s %.200s: %.600s, want %s", operation, members, a, part)
	}
	return a
}

// answer is the text of an answer or of an event.
type answer string

func (a answer) has(part string) bool { return strings.Contains(string(a), part) }

// get returns the values of all string members of a name, with blanks between them.
func (a answer) get(name string) string {
	var values []string
	for _, m := range regexp.MustCompile(`"`+name+`":"([^"]*)"`).FindAllStringSubmatch(string(a), -1) {
		values = append(values, m[1])
	}
	return strings.Join(values, " ")
}

// put puts a record, and returns its sequence number.
func (c *client) put(key string) string {
	c.t.Helper()
	return c.want("PutRecord", `"Data":"","PartitionKey":"`+key+`"`, "ShardId").get("SequenceNumber")
}

// iterator returns the member that GetRecords needs.
func (c *client) iterator(shard int32, position string) string {
	c.t.Helper()
	a := c.want("GetShardIterator", `"ShardId":"`+shardID(shard)+`","ShardIteratorType":`+position, `"ShardIterator"`)
	return `"ShardIterator":"` + a.get("ShardIterator") + `"`
}

// records returns the member of PutRecords for n records of a size.
func records(n, size int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf(`{"PartitionKey":"%d","Data":%q}`, i, base64.StdEncoding.EncodeToString(make([]byte, size)))
	}
	return `"Records":[` + strings.Join(all, ",") + "]"
}
