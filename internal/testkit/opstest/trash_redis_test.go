package opstest

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// redisScript sends commands, which are separated by semicolons, over one connection, and waits until they have run.
func (n *node) redisScript(script string) {
	n.t.Helper()
	c := n.dial(n.Address("redis", false))
	fmt.Fprintf(c, "%s\r\nCLIENT REPLY ON\r\nECHO finished\r\n", strings.ReplaceAll(script, ";", "\r\n"))
	for lines := bufio.NewScanner(c); lines.Text() != "finished"; {
		if !lines.Scan() || strings.HasPrefix(lines.Text(), "-") {
			n.t.Fatalf("%s: %q, %v", script, lines.Text(), lines.Err())
		}
	}
}

// Whichever way Redis removes a key, the new topics and streams of other protocols go to the trash, and its own do not.
func TestRedisDeletesOtherProtocolsIntoTheTrash(t *testing.T) { //nolint:tparallel // onBoth runs its subtests at once
	t.Parallel()
	onBoth(t, func(*config.Config) {}, func(n *node) {
		n.removesThroughRedis(
			"DEL KEY", "UNLINK KEY", "DEL absent KEY", "MULTI;DEL KEY;EXEC", "CLIENT REPLY OFF;DEL KEY", "CLIENT REPLY SKIP;DEL KEY",
			"EXPIRE KEY 0", "EXPIREAT KEY 1", "PEXPIREAT KEY 1", "CLIENT REPLY OFF;EXPIRE KEY -1", "PEXPIRE KEY 50", "MULTI;PEXPIRE KEY 50;EXEC",
		)
		n.cli("topic", "create", "kept", "-p", "1")
		for _, command := range texts("SET kept v", "SETEX kept 1 v", "GETDEL kept", "RENAME kept other", "FLUSHALL") {
			if reply := n.tryRedis(strings.Fields(command)...); reply[0] != '-' || n.Broker().Metadata.Topic("kept") == nil {
				n.t.Errorf("%s answers %q, and must leave the topic", command, reply)
			}
		}
	})
	startNode(t, "", func(c *config.Config) { c.Redis.Flush = true }).removesThroughRedis("FLUSHALL",
		"FLUSHDB", "CLIENT REPLY OFF;FLUSHALL ASYNC")
}

func (n *node) removesThroughRedis(scripts ...string) {
	for i, script := range scripts {
		for kind, create := range map[string]string{
			"topic":   "topic create KEY -p 1",
			"kinesis": "stream create KEY --type kinesis",
			"amqp":    "queue create KEY --type stream -a x-max-age=7D",
			"redis":   "stream create KEY --type redis",
		} {
			if kind != "topic" && kind != "redis" && i > 0 {
				continue
			}
			name := fmt.Sprint(kind, "-", i)
			n.cli(strings.Fields(strings.ReplaceAll(create, "KEY", name))...)
			n.redisScript(strings.ReplaceAll(script, "KEY", name))
			n.eventually(name+" is deleted", func() bool { return n.Broker().Metadata.Topic(name) == nil })
			if trashed := n.inTrash(name) != nil; trashed != (kind != "redis") {
				n.t.Errorf("%s: %s is in the trash: %t", script, name, trashed)
			}
		}
	}
}

func (n *node) wantRedis(command, reply string) {
	n.t.Helper()
	n.contains(n.tryRedis(strings.Fields(command)...), reply)
}

func TestAPendingTTLIsShown(t *testing.T) { //nolint:tparallel // onBoth runs its subtests at once
	t.Parallel()
	onBoth(t, func(*config.Config) {}, func(n *node) {
		const notice = "Redis TTL deletes it at 2100-01-01T00:00:00Z; to keep it, send the Redis command PERSIST "
		expiry := func(name string) *apitypes.Expiry {
			return decoded[apitypes.Topic](n, n.api("GET", "/v1/topics/"+name, "")).Expiry
		}
		n.cli("topic", "create", "t", "-p", "1")
		n.wantRedis("EXPIREAT t 4102444800", ":1")
		n.eventually("the API shows the TTL", func() bool { return expiry("t") != nil })
		n.contains(n.cli("topic", "describe", "t"), notice+"t")
		n.contains(n.page("/topic", "name", "t"), notice+"t")

		n.cli("topic", "delete", "t")
		n.contains(n.cli("trash", "restore", "t", "--dry-run"), notice+"t")
		n.contains(n.cli("trash", "restore", "t", "--as", "back"), notice+"back")

		// The advice also holds once the topic has more partitions.
		n.api("PATCH", "/v1/topics/back", `{"partitions":3}`)
		n.wantRedis("EXPIRETIME back", ":4102444800")
		n.wantRedis("PERSIST back", ":1")
		n.eventually("the TTL is gone", func() bool { return expiry("back") == nil })
		for _, refused := range texts("DEL back", "EXPIRE back 100", "DEL back:{0}") {
			n.wantRedis(refused, "use 'polylog topic delete'")
		}
	})
}

func TestTheTTLOfATopicIsLogged(t *testing.T) {
	t.Parallel()
	log := &sharedLog{}
	n := startOn(t, vfs.NewMem(), 0, log)
	n.cli("topic", "create", "orders", "-p", "1")
	n.cli("stream", "create", "cache", "--type", "redis")
	n.redisScript("PEXPIRE cache 1;EXPIREAT orders 4102444800 XX")
	n.eventually("the Redis stream has expired", func() bool { return n.Broker().Metadata.Topic("cache") == nil })
	n.redisScript("CLIENT REPLY OFF;MULTI;PEXPIRE orders 200;PING;EXEC")
	n.eventually("the expiry is logged", func() bool { return log.has("had given it a TTL", "vhost=/ topic=orders restorable=true") })
	if !log.has("event=change", `operation=PEXPIRE target="topic 'orders'"`) {
		t.Error("the TTL is not audited")
	}
	if log.has("operation=EXPIREAT", "orders") || log.has("operation=PEXPIRE", "cache") || log.has("had given it a TTL", "cache") {
		t.Error("a TTL that was not set, or that of a Redis stream, is logged")
	}

	if answer := n.cli("trash", "restore", "orders"); strings.Contains(answer, "TTL") {
		t.Errorf("the restore warns of a TTL that it has cancelled: %s", answer)
	}
	n.wantRedis("EXPIRE orders 100", ":0")
	n.wantRedis("EXPIRE orders 0", ":1")
	n.onlyInTrash("orders")
}
