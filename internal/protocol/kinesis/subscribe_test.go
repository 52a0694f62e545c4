package kinesis

import (
	"encoding/binary"
	"io"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// events is the answer to SubscribeToShard. Amazon's SDK checks the framing, in test/aws.
type events struct {
	t    testing.TB
	body io.Reader
}

// next returns the next message, "" at the end.
func (e events) next() answer {
	var size uint32
	if binary.Read(e.body, binary.BigEndian, &size) != nil {
		return ""
	}
	b, _ := io.ReadAll(io.LimitReader(e.body, int64(size)-4))
	return answer(b)
}

func (e events) want(part string) answer {
	e.t.Helper()
	a := e.next()
	if !a.has(part) {
		e.t.Fatalf("event %q, want %s", a, part)
	}
	return a
}

const ofReader = `"ConsumerName":"r","ShardId":"shardId-000000000000","StartingPosition":`

func (c *client) subscribe(position string) events {
	c.t.Helper()
	s := httptest.NewServer(c.server)
	c.t.Cleanup(s.Close)
	r, err := s.Client().Do(c.request(s.URL, "SubscribeToShard", ofReader+position))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = r.Body.Close() })
	e := events{c.t, r.Body}
	e.want("initial-response")
	return e
}

func TestSubscriptions(t *testing.T) {
	c := newClient(t, 1)
	c.want("RegisterStreamConsumer", `"ConsumerName":"r"`, active)
	c.put("a")
	e := c.subscribe(`{"Type":"LATEST"}`)
	after := e.want(`"Records":[]`).get("ContinuationSequenceNumber")
	e.want(c.put("b"))
	c.want("SubscribeToShard", ofReader+`{"Type":"LATEST"}`, "ResourceInUseException")
	for _, kind := range []string{atSequence, afterSequence} {
		c.skip(takeoverPause)
		old := e
		e = c.subscribe(`{"Type":"` + kind + `","SequenceNumber":"` + after + `"}`)
		if got := e.next().get("PartitionKey"); got != "b" {
			t.Errorf("%s goes on with %q", kind, got)
		}
		if rest, _ := io.ReadAll(old.body); !answer(rest).has("ResourceInUseException") {
			t.Errorf("the subscription that was taken over ends with %q", rest)
		}
	}
	c.want("SplitShard", `"ShardToSplit":"shardId-000000000000","NewStartingHashKey":"100"`, "{}")
	if last := e.want("ChildShards"); last.has("Continuation") || e.next() != "" {
		t.Errorf("it goes on after %q", last)
	}
}

func TestSubscriptionsEnd(t *testing.T) {
	c := newClient(t, 1)
	c.want("RegisterStreamConsumer", `"ConsumerName":"r"`, active)
	e := c.subscribe(`{"Type":"LATEST"}`)
	c.skip(subscriptionLife)
	c.put("a")
	if rest, err := io.ReadAll(e.body); err != nil || answer(rest).has("exception") {
		t.Errorf("after its time it ends with %q, %v", rest, err)
	}
	e = c.subscribe(`{"Type":"LATEST"}`)
	e.want("Records")
	c.want("DeregisterStreamConsumer", `"ConsumerName":"r"`, "{}")
	e.want("ResourceNotFoundException")
}

// authorizerFunc is an authorizer that can act while it is asked.
type authorizerFunc func() error

func (f authorizerFunc) Authorize(access.Principal, access.Action, access.Resource) error { return f() }

// The right is withdrawn, and a record put, right after each of a subscription's first checks.
func TestSubscriptionSendsNothingPutAfterARevocation(t *testing.T) {
	for last := range int32(3) {
		c := newClient(t, 1)
		c.want("RegisterStreamConsumer", `"ConsumerName":"r"`, active)
		var checks atomic.Int32
		by := authorizerFunc(func() error {
			switch n := checks.Add(1) - 1; {
			case n > last:
				return access.ErrDenied
			case n == last:
				c.ask("PutRecord", `"Data":"","PartitionKey":"later"`)
			}
			return nil
		})
		reader := &client{t: t, server: aws.New(aws.Options{Services: []aws.Service{New(Options{Broker: c.broker, Access: by, Clock: c})}})}
		got, _ := io.ReadAll(reader.subscribe(`{"Type":"TRIM_HORIZON"}`).body)
		if answer(got).has("later") || !answer(got).has("AccessDenied") {
			t.Errorf("revoked after check %d: %q", last, got)
		}
	}
}
