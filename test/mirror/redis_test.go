package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func do(t *testing.T, r *redis.Client, command string) (string, error) {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	reply, err := r.Do(t.Context(), args...).Result()
	return fmt.Sprint(reply), err
}

func doAll(t *testing.T, r *redis.Client, commands ...string) {
	t.Helper()
	for _, command := range commands {
		if _, err := do(t, r, command); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

func refusesAll(t *testing.T, r *redis.Client, commands ...string) {
	t.Helper()
	for _, command := range commands {
		if reply, err := do(t, r, command); err == nil || !strings.HasPrefix(err.Error(), "READONLY") {
			t.Errorf("%s at the standby: %s, %v", command, reply, err)
		}
	}
}

func awaitReply(t *testing.T, r *redis.Client, command, want string) {
	t.Helper()
	await(t, func() string {
		got, err := do(t, r, command)
		return unless(got == want, "%s gives %s and %v, want %s", command, got, err, want)
	})
}

// awaitStrings waits until some keys have the given values.
func awaitStrings(t *testing.T, r *redis.Client, keys, want string) {
	t.Helper()
	await(t, func() string {
		var values []string
		for key := range strings.FieldsSeq(keys) {
			value, _ := do(t, r, "GET "+key) // it is <nil> after an error
			values = append(values, value)
		}
		return unless(fmt.Sprint(values) == want, "%s are %v, want %s", keys, values, want)
	})
}

// A standby deletes the streams that its source deletes, unless a restore could explain their absence.
func TestDeletedStreams(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	from, to := source.redis(), target.redis()
	streams := []string{"deleted", "expired", "recreated", "unseen", "unseen-expiring"}
	for _, stream := range streams {
		doAll(t, from, "XADD "+stream+" 5-1 a b")
	}
	doAll(t, from, "EXPIRE unseen-expiring 3600")
	target.mirror(source.HTTP())
	for _, stream := range streams {
		target.awaitTopic(stream, apitypes.TopicFollowing, "")
	}
	doAll(t, from, "DEL deleted recreated", "PEXPIRE expired 1", "XADD recreated 1-1 c d")
	awaitReply(t, to, "EXISTS deleted expired", "0")
	awaitReply(t, to, "XRANGE recreated - +", "[[1-1 [c d]]]")
	target.awaitOffsets()
	target.run("check mirrors")

	target.run("mirror pause " + name)
	doAll(t, from, "DEL unseen unseen-expiring")
	target.run("mirror resume " + name)
	awaitReply(t, to, "EXISTS unseen-expiring", "0")
	target.awaitTopic("unseen", apitypes.TopicStopped, "the copy is kept")
	awaitReply(t, to, "XLEN unseen", "1")
}

// Strings follow the source, are read-only until the switch, and never replace the standby's own.
func TestStrings(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	from, to := source.redis(), target.redis()
	doAll(t, from, "SET changed 1", "SET deleted 1", "SET lock 1 EX 3600", "SET own theirs")
	doAll(t, to, "SET own ours")
	target.mirror(source.HTTP())
	awaitStrings(t, to, "changed deleted lock own", "[1 1 1 ours]")
	target.Kill()
	target.Restart()
	refusesAll(t, to, "SET changed 2", "DEL deleted", "PERSIST lock")
	doAll(t, from, "SET changed 2", "DEL deleted")
	awaitStrings(t, to, "changed deleted lock own", "[2 <nil> 1 ours]")
	await(t, func() string {
		out := target.run("mirror status " + name)
		return unless(strings.Contains(out, "2 copied") && strings.Contains(out, "1 not copied"), "the status is:\n%s", out)
	})

	source.mirror(target.HTTP()) // the way back must not revive a deletion
	doAll(t, to, "SET back 1")
	awaitReply(t, from, "GET back", "1")
	if items := source.awaitItems(); items.Copied+items.Refused != 2 {
		t.Errorf("the source gets its own strings back: %v", items)
	}
	source.run("mirror delete --delete-topics " + name)
	awaitStrings(t, from, "back own changed", "[<nil> theirs 2]")

	target.run("mirror failover " + name)
	if ttl := to.TTL(t.Context(), "lock").Val(); ttl <= 0 {
		t.Errorf("the copied lock expires in %v", ttl)
	}
	doAll(t, to, "SET changed 3", "DEL lock")
	awaitStrings(t, to, "changed lock", "[3 <nil>]")
}
