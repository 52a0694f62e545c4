package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/polylog-mq/polylog/test/harness"
)

const teamPassword = "a-long-password"

// team is a user that the guide has created.
type team struct {
	t                 *testing.T
	s                 *harness.Server
	name, key, secret string
}

// followGuide runs the commands of docs/guide/teams.md, for a team of the given name.
func followGuide(t *testing.T, s *harness.Server, name string) *team {
	t.Helper()
	page, err := os.ReadFile("../../docs/guide/teams.md")
	if err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script.WriteString(strings.ReplaceAll(string(block[1]), "shop", name))
	}
	if n := strings.Count(script.String(), "\n"); n > 5 {
		t.Errorf("the guide has %d commands, and may have five", n)
	}
	shell := exec.CommandContext(within(t), "bash", "-e", "-c", `polylog() { "$0" "$@"; }`+"\n"+script.String(), harness.Binary(t))
	shell.Env = []string{"HOME=" + t.TempDir(), "POLYLOG_HTTP=" + s.HTTP(), "POLYLOG_BROKERS=" + s.Kafka()}
	out, err := shell.CombinedOutput()
	key := regexp.MustCompile(`(?s)AWS_ACCESS_KEY_ID=(\S+).*AWS_SECRET_ACCESS_KEY=(\S+)`).FindStringSubmatch(string(out))
	if err != nil || key == nil {
		t.Fatalf("following the guide: %v\n%s", err, out)
	}
	return &team{t, s, name, key[1], key[2]}
}

// cli runs a command as the team.
func (m *team) cli(stdin, format string, args ...any) (string, error) {
	out, errs, code := m.s.CLI(stdin, append(strings.Fields(fmt.Sprintf(format, args...)), "--user", m.name+":"+teamPassword)...)
	if code != 0 {
		return "", errors.New(errs)
	}
	return out, nil
}

// http makes a request as the team. It does not follow the console's redirects.
func (m *team) http(method, path, media, body string) (string, error) {
	r, err := http.NewRequestWithContext(within(m.t), method, m.s.HTTP()+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.SetBasicAuth(m.name, teamPassword)
	r.Header.Set("Content-Type", media)
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusBadRequest {
		return "", fmt.Errorf("%s: %.300s", answer.Status, text)
	}
	return string(text), err
}

func (m *team) aws() aws.Config {
	return aws.Config{
		BaseEndpoint: new("http://" + m.s.Address("aws")), Region: "us-east-1", RetryMaxAttempts: 1,
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: m.key, SecretAccessKey: m.secret}, nil
		}),
	}
}

func (m *team) kafka(more ...kgo.Opt) *kgo.Client {
	return client(m.t, m.s.Kafka(), append(more, kgo.SASL(plain.Auth{User: m.name, Pass: teamPassword}.AsMechanism()))...)
}

func (m *team) amqp(use func(*amqp.Channel) error) error {
	conn, err := amqp.Dial("amqp://" + m.name + ":" + teamPassword + "@" + m.s.Address("amqp"))
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(channel)
}

func (m *team) redis() *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: m.s.Address("redis"), Username: m.name, Password: teamPassword})
	m.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (m *team) sql() harness.SQL {
	c := m.s.SQL()
	c.User, c.Password = m.name, teamPassword
	return c
}

func failure[T any](_ T, err error) error { return err }

// mark is the message that each step sends.
const mark = "espresso"

func hasMark(text string, err error) error {
	if err == nil && !strings.Contains(text, mark) {
		return fmt.Errorf("the message is missing in %.300q", text)
	}
	return err
}

// teamStep is one thing that a team does with the objects whose names start with p. A step may
// use what earlier steps have created.
type teamStep struct {
	name string
	do   func(ctx context.Context, m *team, p string) error
}

var protocolSteps = []teamStep{
	{"Kafka creates", func(_ context.Context, m *team, p string) error {
		return failure(m.cli("", "topic create %sorders --partitions 1", p))
	}},
	{"Kafka produces in a transaction", func(ctx context.Context, m *team, p string) error {
		c := m.kafka(kgo.TransactionalID(m.name + "-writer"))
		if err := c.BeginTransaction(); err != nil {
			return err
		}
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: p + "orders", Value: []byte(mark)}).FirstErr(); err != nil {
			return err
		}
		return c.EndTransaction(ctx, kgo.TryCommit)
	}},
	{"Kafka consumes in a group", func(_ context.Context, m *team, p string) error {
		return hasMark(m.cli("", "consume %sorders --group %s-readers --exit", p, m.name))
	}},
	{"AMQP declares", func(_ context.Context, m *team, p string) error {
		return m.amqp(func(c *amqp.Channel) error {
			return errors.Join(c.ExchangeDeclare(p+"events", "fanout", true, false, false, false, nil),
				failure(c.QueueDeclare(p+"work", true, false, false, false, amqp.Table{
					"x-dead-letter-exchange":    "",
					"x-dead-letter-routing-key": p + "jobs",
				})))
		})
	}},
	{"AMQP binds", func(_ context.Context, m *team, p string) error {
		return m.amqp(func(c *amqp.Channel) error { return c.QueueBind(m.name+"-jobs", "", p+"events", false, nil) })
	}},
	{"AMQP publishes to an exchange", func(ctx context.Context, m *team, p string) error { return m.publish(ctx, p+"events", "") }},
	{"AMQP publishes to a queue", func(ctx context.Context, m *team, p string) error { return m.publish(ctx, "", p+"work") }},
	{"AMQP gets", func(_ context.Context, m *team, p string) error {
		return m.amqp(func(c *amqp.Channel) error {
			d, _, err := c.Get(p+"work", true)
			return hasMark(string(d.Body), err)
		})
	}},
	{"Redis adds", func(ctx context.Context, m *team, p string) error {
		return m.redis().XAdd(ctx, &redis.XAddArgs{Stream: p + "stock", Values: []string{"item", mark}}).Err()
	}},
	{"Redis reads", func(ctx context.Context, m *team, p string) error {
		entries, err := m.redis().XRange(ctx, p+"stock", "-", "+").Result()
		return hasMark(fmt.Sprint(entries), err)
	}},
}

// publish publishes in a transaction, whose commit returns a refusal.
func (m *team) publish(ctx context.Context, exchange, key string) error {
	return m.amqp(func(c *amqp.Channel) error {
		closed := c.NotifyClose(make(chan *amqp.Error, 1))
		if errors.Join(c.Tx(), c.PublishWithContext(ctx, exchange, key, false, false, amqp.Publishing{Body: []byte(mark)}), c.TxCommit()) != nil {
			return <-closed
		}
		return nil
	})
}

func arn(service, name string) *string {
	return new("arn:aws:" + service + ":us-east-1:000000000000:" + name)
}

var amazonSteps = []teamStep{
	{"SQS creates", func(ctx context.Context, m *team, p string) error {
		return failure(sqs.NewFromConfig(m.aws()).CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: new(p + "mail")}))
	}},
	{"SQS sends", func(ctx context.Context, m *team, p string) error {
		return failure(sqs.NewFromConfig(m.aws()).SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: new(p + "mail"), MessageBody: new(mark)}))
	}},
	{"SQS receives", func(ctx context.Context, m *team, p string) error {
		got, err := sqs.NewFromConfig(m.aws()).ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: new(p + "mail"), WaitTimeSeconds: 20})
		if err != nil || len(got.Messages) == 0 {
			return hasMark("", err)
		}
		return hasMark(*got.Messages[0].Body, nil)
	}},
	{"SNS creates", func(ctx context.Context, m *team, p string) error {
		return failure(sns.NewFromConfig(m.aws()).CreateTopic(ctx, &sns.CreateTopicInput{Name: new(p + "news")}))
	}},
	{"SNS subscribes", func(ctx context.Context, m *team, p string) error {
		in := &sns.SubscribeInput{TopicArn: arn("sns", p+"news"), Protocol: new("sqs"), Endpoint: arn("sqs", m.name+"-mail")}
		return failure(sns.NewFromConfig(m.aws()).Subscribe(ctx, in))
	}},
	{"SNS publishes", func(ctx context.Context, m *team, p string) error {
		return failure(sns.NewFromConfig(m.aws()).Publish(ctx, &sns.PublishInput{TopicArn: arn("sns", p+"news"), Message: new(mark)}))
	}},
	{"Kinesis creates", func(ctx context.Context, m *team, p string) error {
		return failure(kinesis.NewFromConfig(m.aws()).CreateStream(ctx, &kinesis.CreateStreamInput{
			StreamName: new(p + "clicks"),
			ShardCount: new(int32(1)),
		}))
	}},
	{"Kinesis puts", func(ctx context.Context, m *team, p string) error {
		in := &kinesis.PutRecordInput{StreamName: new(p + "clicks"), PartitionKey: new("k"), Data: []byte(mark)}
		return failure(kinesis.NewFromConfig(m.aws()).PutRecord(ctx, in))
	}},
	{"Kinesis gets", func(ctx context.Context, m *team, p string) error {
		c := kinesis.NewFromConfig(m.aws())
		at, err := c.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{
			StreamName:        new(p + "clicks"),
			ShardId:           new("shardId-000000000000"),
			ShardIteratorType: "TRIM_HORIZON",
		})
		if err != nil {
			return err
		}
		got, err := c.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: at.ShardIterator})
		if err != nil || len(got.Records) == 0 {
			return hasMark("", err)
		}
		return hasMark(string(got.Records[0].Data), nil)
	}},
}

const form = "application/x-www-form-urlencoded"

var toolSteps = []teamStep{
	{"SQL declares", func(_ context.Context, m *team, p string) error {
		return failure(m.sql().Execute(fmt.Sprintf("CREATE STREAM `%s%s` (v STRING) WITH (KAFKA_TOPIC='%[1]sorders', VALUE_FORMAT='KAFKA');", p, m.name)))
	}},
	{"SQL selects", func(_ context.Context, m *team, p string) error {
		rows, err := m.sql().Rows(fmt.Sprintf("SELECT * FROM `%s%s`;", p, strings.TrimSuffix(p, "-")))
		return hasMark(fmt.Sprint(rows), err)
	}},
	{"SQL starts a query", func(_ context.Context, m *team, p string) error {
		return failure(m.sql().Execute(fmt.Sprintf(
			"CREATE STREAM `%s%s-copy` WITH (KAFKA_TOPIC='%[1]s%[2]s-copy', VALUE_FORMAT='AVRO') AS SELECT * FROM `%[2]s-%[2]s`;", p, m.name)))
	}},
	{"the registry registers", func(_ context.Context, m *team, p string) error {
		return failure(m.http("POST", "/v1/registry/subjects/"+p+"orders-value/versions", "application/json", `{"schema":"\"string\""}`))
	}},
	{"the command line peeks", func(_ context.Context, m *team, p string) error { return hasMark(m.cli("", "queue peek %sjobs", p)) }},
	{"the command line redrives", func(_ context.Context, m *team, p string) error {
		return failure(m.cli("", "queue redrive %sjobs --to %[1]swork", p))
	}},
	{"the console shows messages", func(_ context.Context, m *team, p string) error {
		return hasMark(m.http("GET", "/messages?name="+p+"work", form, ""))
	}},
	{"the command line purges", func(_ context.Context, m *team, p string) error { return failure(m.cli("", "queue purge %swork", p)) }},
	{"the console creates", func(_ context.Context, m *team, p string) error {
		return failure(m.http("POST", "/new-queue", form, "name="+p+"new"))
	}},
	{"the command line deletes", func(_ context.Context, m *team, p string) error { return failure(m.cli("", "queue delete %snew", p)) }},
}

// refusal matches the errors with which the protocols refuse a missing right.
var refusal = regexp.MustCompile(`(?i)AUTHORIZATION_FAILED|not authorized|ACCESS_REFUSED|AccessDenied|AuthorizationError|NOPERM|403 Forbidden|refused for user`)

// TestTeamGuide: each of two teams can do everything with its own objects, and nothing with the other's.
func TestTeamGuide(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	shop, hr := followGuide(t, s, "shop"), followGuide(t, s, "hr")
	for _, steps := range [][]teamStep{protocolSteps, amazonSteps, toolSteps} {
		for _, step := range steps {
			for _, m := range []*team{shop, hr} {
				if err := step.do(within(t), m, m.name+"-"); err != nil {
					t.Fatalf("%s for %s: %v", step.name, m.name, err)
				}
			}
			if err := step.do(within(t), shop, "hr-"); err == nil || !refusal.MatchString(err.Error()) {
				t.Errorf("%s for shop, at an object of hr: %v", step.name, err)
			}
		}
	}
	for noun, page := range map[string]string{
		"queue":    "queues",
		"topic":    "topics",
		"stream":   "streams",
		"exchange": "exchanges",
		"sns":      "exchanges",
		"group":    "groups",
	} {
		listed, errListed := shop.cli("", "%s list", noun)
		shown, errShown := shop.http("GET", "/"+page, form, "")
		for _, text := range []string{listed, shown} {
			if !strings.Contains(text, "shop-") || strings.Contains(text, "hr-") {
				t.Errorf("%s: the team's list is wrong (%v, %v):\n%s", page, errListed, errShown, text)
			}
		}
	}
}

// TestDenialShowsWhatRemains is the example of docs/operate/security.md.
func TestDenialShowsWhatRemains(t *testing.T) {
	t.Parallel()
	s := harness.Start(t)
	for _, command := range []string{
		"user create app", "permission set app --only --write ^events$ --read ^archive$",
		"queue create secrets", "queue create archive", "exchange create events", "binding create events secrets",
		"shovel set copy src-uri=amqp:// src-queue=secrets dest-uri=amqp:// dest-queue=archive",
	} {
		run(t, s, teamPassword+"\n", strings.Fields(command)...)
	}
	_, warning, _ := s.CLI("", "permission", "deny", "app", "all", "--topic", "secrets")
	checked := run(t, s, "", "permission", "check", "app", "--topic", "secrets")
	page, err := os.ReadFile("../../docs/operate/security.md")
	if err != nil || !strings.Contains(string(page), "--topic secrets\n"+checked+"```") {
		t.Errorf("the manual (%v) does not show:\n%s", err, checked)
	}
	if _, paths, _ := strings.Cut(checked, "\n"); !strings.Contains(warning, "app still reaches the topic secrets:\n"+paths) {
		t.Errorf("the warning lacks the paths:\n%s", warning)
	}
}
