package access

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// session is a client without retries, reduced to the one request that the test repeats.
type session struct {
	request func(context.Context) error
	close   func()
}

// sessions open a client of each protocol's TLS listener.
var sessions = map[string]func(s *harness.Server, config *tls.Config) (session, error){
	"kafka": func(s *harness.Server, config *tls.Config) (session, error) {
		c, err := kgo.NewClient(kgo.SeedBrokers(s.Address("kafkas")), kgo.DialTLSConfig(config), kgo.DefaultProduceTopic("events"),
			kgo.RequestRetries(0), kgo.RecordRetries(0), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
		return session{func(ctx context.Context) error { return c.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr() }, c.Close}, err
	},
	"amqp": func(s *harness.Server, config *tls.Config) (session, error) {
		c, err := amqp.DialTLS("amqps://guest:guest@"+s.Address("amqps"), config)
		return session{func(ctx context.Context) error {
			ch, err := c.Channel()
			if err != nil {
				return err
			}
			return errors.Join(ch.Tx(), ch.PublishWithContext(ctx, "", "jobs", false, false, amqp.Publishing{}), ch.TxCommit(), ch.Close())
		}, func() { _ = c.Close() }}, err
	},
	"redis": func(s *harness.Server, config *tls.Config) (session, error) {
		c := redis.NewClient(&redis.Options{Addr: s.Address("rediss"), TLSConfig: config, MaxRetries: -1, DialerRetries: 1, ReadTimeout: -1})
		return session{func(ctx context.Context) error { return c.Do(ctx, "XADD", "stream", "*", "k", "v").Err() }, func() { _ = c.Close() }}, nil
	},
	"aws": func(s *harness.Server, config *tls.Config) (session, error) {
		c := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
		return session{func(ctx context.Context) error {
			_, err := signing(s, "any", "any").SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: new("jobs"), MessageBody: new("x")},
				func(o *sqs.Options) { o.BaseEndpoint, o.HTTPClient = new("https://"+s.Address("awss")), c })
			return err
		}, c.CloseIdleConnections}, nil
	},
	"http": func(s *harness.Server, config *tls.Config) (session, error) {
		c := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}
		return session{func(context.Context) error {
			answer, err := c.Post("https://"+s.Address("https")+"/v1/queues/jobs/purge", "application/json", strings.NewReader("{}"))
			if err != nil {
				return err
			}
			_ = answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				return errors.New(answer.Status)
			}
			return nil
		}, c.CloseIdleConnections}, nil
	},
}

// keepBusy sends requests until stop is closed, alternating between one long-lived connection
// and new connections.
func keepBusy(ctx context.Context, stop <-chan struct{}, open func() (session, error)) error {
	lasting, err := open()
	if err != nil {
		return err
	}
	defer lasting.close()
	for {
		fresh, err := open()
		if err != nil {
			return err
		}
		err = errors.Join(fresh.request(ctx), lasting.request(ctx))
		fresh.close()
		if err != nil {
			return err
		}
		select {
		case <-stop:
			return nil
		default:
		}
	}
}

// TestCertificatesAreReplacedUnderLoad repeatedly overwrites the certificate and key, each time
// as soon as every protocol's listener has presented the previous certificate. No request may
// fail.
func TestCertificatesAreReplacedUnderLoad(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	authority, err := pki.New(t.TempDir())
	check(t, err)
	var flags []string
	for protocol := range sessions {
		flags = append(flags, authority.Flags(protocol, false)...)
	}
	s := harness.Start(t, flags...)
	run(t, s, "", "topic", "create", "events")
	run(t, s, "", "queue", "create", "jobs")
	ctx, fail := context.WithCancel(within(t))
	defer fail()
	shown, stop := make(chan [2]string), make(chan struct{})
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(stop)
	for protocol, open := range sessions {
		config := authority.Client()
		config.VerifyConnection = func(c tls.ConnectionState) error {
			select {
			case shown <- [2]string{protocol, c.PeerCertificates[0].Subject.CommonName}:
			default: // the files are being written; the next handshake reports
			}
			return nil
		}
		clients.Go(func() {
			if err := keepBusy(ctx, stop, func() (session, error) { return open(s, config.Clone()) }); err != nil {
				t.Errorf("%s: %v", protocol, err)
				fail()
			}
		})
	}
	for round := range 20 {
		name := fmt.Sprint("renewal ", round)
		_, err := authority.Issue(name, "server")
		check(t, err)
		for renewed := map[string]bool{}; len(renewed) < len(sessions); {
			select {
			case x := <-shown:
				if x[1] == name {
					renewed[x[0]] = true
				}
			case <-ctx.Done():
				t.Fatalf("%s was shown only by %v", name, renewed)
			}
		}
	}
}

func TestKafkaClientCertificates(t *testing.T) {
	authority, err := pki.New(t.TempDir())
	check(t, err)
	own, err := authority.Issue("Bob", "bob")
	check(t, err)
	s := harness.Start(t, append(authority.Flags("kafka", true), "--kafka-tls-principal-mapping=RULE:^CN=(.*)$/$1/L")...)
	run(t, s, "", "permission", "allow", "bob", "write", "create", "--topic", "own")
	producesOnlyTo(t, client(t, s.Address("kafkas"), kgo.DialTLSConfig(authority.Client(own))), "own")
}

func producesOnlyTo(t *testing.T, c *kgo.Client, topic string) {
	t.Helper()
	check(t, c.ProduceSync(within(t), &kgo.Record{Topic: topic}).FirstErr())
	if err := c.ProduceSync(within(t), &kgo.Record{Topic: "other"}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a produce to another topic: %v", err)
	}
}
