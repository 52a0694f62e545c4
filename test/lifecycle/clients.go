//go:build linux

package lifecycle

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/polylog-mq/polylog/test/harness"
)

// requestTime is the clients' timeout. They log in over TLS, those of SQS and AMQP as the dispatch
// team and the others as the shop team. Only Kafka's retries a write, since only its writes are idempotent.
const requestTime = 15 * time.Second

func (w *world) kafka(nodes []*node, more ...kgo.Opt) (*kgo.Client, error) {
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.tls["kafka"])
	}
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.DialTLSConfig(w.authority.Client()), kgo.SASL(plain.Auth{User: shopTeam, Pass: password}.AsMechanism()),
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.ProducerLinger(0),
	}, more...)...)
}

func (n *node) redis() *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: n.tls["redis"], TLSConfig: n.w.authority.Client(), Username: shopTeam, Password: password,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: requestTime,
	})
}

// withChannel calls use with a channel of a new AMQP connection, which is dropped when ctx ends or use returns.
func (n *node) withChannel(ctx context.Context, use func(*amqp.Channel) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := amqp.DialConfig("amqps://"+dispatchTeam+":"+password+"@"+n.tls["amqp"], amqp.Config{
		TLSClientConfig: n.w.authority.Client(),
		Dial: func(network, address string) (net.Conn, error) {
			socket, err := amqp.DefaultDial(requestTime)(network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = socket.Close() })
			}
			return socket, err
		},
	})
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(channel)
}

func (n *node) awsConfig(team string) aws.Config {
	return aws.Config{
		BaseEndpoint: new("https://" + n.tls["aws"]), Region: "us-east-1", HTTPClient: harness.AWSTransport{RoundTripper: n.w.https.Transport},
		Retryer: func() aws.Retryer { return aws.NopRetryer{} },
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: team, SecretAccessKey: password}, nil
		}),
	}
}

func (n *node) sqs() *sqs.Client {
	return sqs.NewFromConfig(n.awsConfig(dispatchTeam), func(o *sqs.Options) { o.HTTPSignerV4 = signer(n.w.now) })
}

func (n *node) sns() *sns.Client {
	return sns.NewFromConfig(n.awsConfig(shopTeam), func(o *sns.Options) { o.HTTPSignerV4 = signer(n.w.now) })
}

func (n *node) kinesis() *kinesis.Client {
	return kinesis.NewFromConfig(n.awsConfig(shopTeam), func(o *kinesis.Options) { o.HTTPSignerV4 = signer(n.w.now) })
}

// signer dates signatures by the shop's clock, which a long stop moves ahead of the real one.
type signer func() time.Time

func (now signer) SignHTTP(
	ctx context.Context,
	key aws.Credentials,
	r *http.Request,
	hash, service, region string,
	_ time.Time,
	more ...func(*v4.SignerOptions),
) error {
	return v4.NewSigner().SignHTTP(ctx, key, r, hash, service, region, now(), more...)
}
