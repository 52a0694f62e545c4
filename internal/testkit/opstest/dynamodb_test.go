package opstest

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// hastyClock shortens the pause between two sweeps for expired items.
type hastyClock struct{ clock.Clock }

func (c hastyClock) AfterFunc(d time.Duration, f func()) clock.Timer {
	if d == time.Minute {
		d = 10 * time.Millisecond
	}
	return c.Clock.AfterFunc(d, f)
}

func TestTimeToLiveAfterRestart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	n := startOn(t, fs, 0, &sharedLog{})
	ask := func(operation, members string) string {
		return n.aws("DynamoDB_20120810."+operation, `{"TableName":"locks"`+members+`}`)
	}
	ask("CreateTable", `,"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]`)
	ask("UpdateTimeToLive", `,"TimeToLiveSpecification":{"Enabled":true,"AttributeName":"ends"}`)
	ask("PutItem", `,"Item":{"k":{"S":"a"},"ends":{"N":"`+strconv.FormatInt(time.Now().Add(-time.Hour).Unix(), 10)+`"}}`)
	n.Stop()

	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Cluster.Listen = "data", 2, anyPort
	c.ListenOn(anyPort)
	o := serverOptions(t, c, fs)
	o.Clock = hastyClock{o.Clock}
	s, err := server.Start(t.Context(), o)
	n.must(err)
	t.Cleanup(s.Stop)
	n = &node{t: t, Server: s}
	n.eventually("the expired item is deleted", func() bool { return strings.Contains(ask("Scan", ""), `"Count":0`) })
}

func TestRefusedDynamoDBRequestIsLogged(t *testing.T) {
	t.Parallel()
	log := &sharedLog{}
	n := startOn(t, vfs.NewMem(), 0, log)
	n.as("").request("aws", http.MethodPost, "/", "{}", "X-Amz-Target", "DynamoDB_20120810.BatchWriteItem")
	if !log.has("a setting has no effect", "BatchWriteItem has no effect, because it was refused") {
		t.Error("the refusal is not in the server's log")
	}
}
