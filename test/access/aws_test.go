package access

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// signing returns a client of a server that signs with a key.
func signing(s *harness.Server, id, secret string) *sqs.Client {
	return sqs.New(sqs.Options{
		BaseEndpoint: aws.String("http://" + s.Address("aws")), Region: "eu-west-1", RetryMaxAttempts: 1,
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: id, SecretAccessKey: secret}, nil
		}),
	})
}

// TestAccessKeys signs requests with Amazon's SDK. A key has the rights of its user, and once
// any key exists, requests without a valid key are refused.
func TestAccessKeys(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s := harness.Start(t)
	ctx := within(t)
	create := func(c *sqs.Client, name string) string {
		t.Helper()
		_, err := c.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name})
		if refused, ok := errors.AsType[smithy.APIError](err); ok {
			return refused.ErrorCode()
		}
		if err != nil {
			t.Fatal(err)
		}
		return ""
	}
	if code := create(signing(s, "any", "any"), "free"); code != "" {
		t.Fatalf("without access keys: %s", code)
	}
	run(t, s, "pw\n", "user", "create", "app")
	run(t, s, "", "permission", "set", "app", "--configure", "^app-", "--write", "^app-", "--read", "^app-")
	var id, secret string
	for line := range strings.SplitSeq(run(t, s, "", "access-key", "create", "app"), "\n") {
		if name, value, _ := strings.Cut(line, "="); name == "AWS_ACCESS_KEY_ID" {
			id = value
		} else if name == "AWS_SECRET_ACCESS_KEY" {
			secret = value
		}
	}
	for range 2 {
		for _, c := range []struct{ id, secret, queue, want string }{
			{id, secret, "app-1", ""},
			{id, secret, "other", "AccessDenied"},
			{id, "guess", "app-1", "SignatureDoesNotMatch"},
			{"any", "any", "app-1", "InvalidClientTokenId"},
		} {
			if code := create(signing(s, c.id, c.secret), c.queue); code != c.want {
				t.Errorf("%s creates %s: %q, want %q", c.id, c.queue, code, c.want)
			}
		}
		s.Kill()
		s.Restart()
	}
	if list := run(t, s, "", "access-key", "list"); !strings.Contains(list, id) || strings.Contains(list, secret) {
		t.Errorf("the list is\n%s", list)
	}
	run(t, s, "", "access-key", "delete", id)
	if code := create(signing(s, "any", "any"), "free"); code != "" {
		t.Errorf("after the last key is gone: %s", code)
	}
}

func TestAccessKeysWorkAtANodeThatJoins(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	const peers = "--cluster-listen=127.0.0.1:0"
	first := harness.Start(t, peers, "--data-shards=1")
	run(t, first, "pw\n", "user", "create", "app")
	run(t, first, "s3cret\n", "access-key", "create", "app", "--id", "key", "--secret")
	second := harness.Start(t, peers, "--cluster-join", strings.TrimSpace(run(t, first, "", "cluster", "invite", "--listen=127.0.0.1:0")))
	for secret, accepted := range map[string]bool{"s3cret": true, "guess": false} {
		if _, err := signing(second, "key", secret).ListQueues(within(t), &sqs.ListQueuesInput{}); (err == nil) != accepted {
			t.Errorf("with the secret %q: %v", secret, err)
		}
	}
}
