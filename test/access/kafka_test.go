// Package access tests authentication and authorization with real clients.
package access

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/polylog-mq/polylog/test/harness"
)

// within bounds a test's requests.
func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func run(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("polylog %v: code %d: %s", args, code, errs)
	}
	return out
}

func client(t *testing.T, address string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address),
		kgo.AllowAutoTopicCreation(),
		kgo.RetryTimeout(5 * time.Second),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestKafkaLogins logs in with franz-go through each password-based SASL mechanism. Users
// survive a server restart.
func TestKafkaLogins(t *testing.T) {
	s := harness.Start(t)
	run(t, s, "s3cret\n", "user", "create", "app")
	run(t, s, "", "permission", "set", "app", "--configure", "^app-", "--write", "^app-", "--read", "^app-")
	s.Stop()
	s.Restart()
	ctx := within(t)
	login := scram.Auth{User: "app", Pass: "s3cret"}
	for name, how := range map[string]sasl.Mechanism{
		"plain":     plain.Auth{User: "app", Pass: "s3cret"}.AsMechanism(),
		"scram-256": login.AsSha256Mechanism(),
		"scram-512": login.AsSha512Mechanism(),
	} {
		c := client(t, s.Kafka(), kgo.SASL(how), kgo.ConsumeTopics("app-"+name),
			kgo.ConsumerGroup("app-group-"+name), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: "app-" + name, Value: []byte(name)}).FirstErr(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		fetched := c.PollFetches(ctx)
		if err := fetched.Err(); err != nil || fetched.NumRecords() != 1 {
			t.Errorf("%s: %d records, %v", name, fetched.NumRecords(), err)
		}
		err := c.ProduceSync(ctx, &kgo.Record{Topic: "other", Value: []byte(name)}).FirstErr()
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%s: a produce elsewhere: %v", name, err)
		}
	}
	if out := run(t, s, "", "topic", "list", "--user", "app:s3cret"); !strings.Contains(out, "app-plain") || strings.Contains(out, "other") {
		t.Errorf("the command line sees as app\n%s", out)
	}
	wrong := client(t, s.Kafka(), kgo.SASL(scram.Auth{User: "app", Pass: "guess"}.AsSha256Mechanism()))
	if err := wrong.Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
}

// TestKafkaACLs: ACLs alone can authorize a client, and a user created through the Kafka API
// can log in.
func TestKafkaACLs(t *testing.T) {
	s := harness.Start(t)
	ctx := within(t)
	admin := client(t, s.Kafka())
	salted := pbkdf(t, "pw", "salt")
	credentials := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	credentials.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name:           "ann",
		Mechanism:      1,
		Iterations:     4096,
		Salt:           []byte("salt"),
		SaltedPassword: salted,
	}}
	if resp, err := credentials.RequestWith(ctx, admin); err != nil || resp.Results[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	for topic, operation := range map[string]kmsg.ACLOperation{"in": kmsg.ACLOperationRead, "out": kmsg.ACLOperationWrite} {
		if err := admin.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		req, x := kmsg.NewPtrCreateACLsRequest(), kmsg.NewCreateACLsRequestCreation()
		x.ResourceType, x.ResourceName, x.ResourcePatternType = kmsg.ACLResourceTypeTopic, topic, kmsg.ACLResourcePatternTypeLiteral
		x.Principal, x.Host, x.Operation, x.PermissionType = "User:ann", "*", operation, kmsg.ACLPermissionTypeAllow
		req.Creations = append(req.Creations, x)
		if resp, err := req.RequestWith(ctx, admin); err != nil || resp.Results[0].ErrorCode != 0 {
			t.Fatal(resp, err)
		}
	}
	ann := client(t, s.Kafka(), kgo.SASL(scram.Auth{User: "ann", Pass: "pw"}.AsSha256Mechanism()),
		kgo.ConsumeTopics("in"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err := ann.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: []byte("x")}).FirstErr(); err != nil {
		t.Errorf("a produce that is allowed: %v", err)
	}
	if err := ann.ProduceSync(ctx, &kgo.Record{Topic: "in", Value: []byte("x")}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a produce that is not: %v", err)
	}
	if fetched := ann.PollFetches(ctx); fetched.Err() != nil || fetched.NumRecords() != 1 {
		t.Errorf("%d records, %v", fetched.NumRecords(), fetched.Err())
	}
	if rules := run(t, s, "", "permission", "rules"); !strings.Contains(rules, "ann") || !strings.Contains(rules, "out") {
		t.Errorf("the command line lists\n%s", rules)
	}
}

// pbkdf salts a password as Kafka's clients do.
func pbkdf(t *testing.T, password, salt string) []byte {
	t.Helper()
	key, err := pbkdf2.Key(sha256.New, password, []byte(salt), 4096, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
