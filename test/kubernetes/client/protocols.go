package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// The chart's ports with TLS. The libraries have their default settings.
const (
	kafkaPort = "9093"
	amqpPort  = "5671"
	redisPort = "6380"
)

type kafkaClient struct {
	service            *service
	producer, consumer *kgo.Client
}

func connectKafka(s *service, port string, more ...kgo.Opt) (*kgo.Client, error) {
	login := plain.Auth{User: s.user, Pass: s.password}.AsMechanism()
	return kgo.NewClient(append(more, kgo.SeedBrokers(s.address(port)), kgo.DialTLSConfig(s.tls), kgo.SASL(login))...)
}

func newKafka(s *service) (*kafkaClient, error) {
	producer, producerErr := connectKafka(s, kafkaPort, kgo.AllowAutoTopicCreation(),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(inTurn)))
	consumer, consumerErr := connectKafka(s, kafkaPort, kgo.AllowAutoTopicCreation(),
		kgo.ConsumeTopics(name+"kafka"), kgo.ConsumerGroup("client"))
	return &kafkaClient{s, producer, consumer}, errors.Join(producerErr, consumerErr)
}

// inTurn gives each record the next partition. A stopping pod can redirect only the producers that write to it while
// it lingers, and hashed keys sometimes leave a partition out for longer than that.
func inTurn(string) func(*kgo.Record, int) int {
	sent := 0
	return func(_ *kgo.Record, partitions int) int {
		sent++
		return sent % partitions
	}
}

func (k *kafkaClient) send(ctx context.Context, body string) error {
	return k.producer.ProduceSync(ctx, &kgo.Record{Topic: name + "kafka", Key: []byte(body)}).FirstErr()
}

func (k *kafkaClient) receive(ctx context.Context, received func(string)) error {
	fetches := k.consumer.PollFetches(ctx)
	fetches.EachRecord(func(r *kgo.Record) { received(string(r.Key)) })
	return fetches.Err()
}

func (k *kafkaClient) replay(ctx context.Context, wanted func(string) bool) error {
	c, err := connectKafka(k.service, kafkaPort, kgo.ConsumeTopics(name+"kafka"))
	if err != nil {
		return err
	}
	defer c.Close()
	for ctx.Err() == nil {
		for _, r := range c.PollFetches(ctx).Records() {
			if !wanted(string(r.Key)) {
				return nil
			}
		}
	}
	return ctx.Err()
}

// brokers returns the addresses to which a port sends Kafka's clients, after it has reached each of them.
func brokers(ctx context.Context, s *service, port string) (addresses []string, err error) {
	c, err := connectKafka(s, port)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, b := range metadata.Brokers {
		if _, err := c.Broker(int(b.NodeID)).Request(ctx, kmsg.NewPtrMetadataRequest()); err != nil {
			return nil, err
		}
		addresses = append(addresses, fmt.Sprintf("%s:%d", b.Host, b.Port))
	}
	slices.Sort(addresses)
	return addresses, nil
}

// amqpClient uses a quorum queue. The library does not reconnect by itself.
type amqpClient struct {
	service    *service
	publishing *amqp.Connection
	channel    *amqp.Channel
}

func (a *amqpClient) connect() (*amqp.Connection, *amqp.Channel, error) {
	address := url.URL{Scheme: "amqps", User: url.UserPassword(a.service.user, a.service.password), Host: a.service.address(amqpPort)}
	conn, err := amqp.DialTLS(address.String(), a.service.tls.Clone())
	if err != nil {
		return nil, nil, fmt.Errorf("amqp: %w", err)
	}
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare(name+"amqp", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	}
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("amqp: %w", err), conn.Close())
	}
	return conn, ch, nil
}

func (a *amqpClient) send(ctx context.Context, body string) (err error) {
	if a.channel == nil {
		if a.publishing, a.channel, err = a.connect(); err != nil {
			return err
		}
	}
	message := amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent}
	confirm, err := a.channel.PublishWithDeferredConfirmWithContext(ctx, "", name+"amqp", false, false, message)
	if err == nil && confirm.Wait() {
		return nil
	}
	a.channel = nil
	return errors.Join(cmp.Or(err, errors.New("amqp: a message was not confirmed")), a.publishing.Close())
}

func (a *amqpClient) receive(ctx context.Context, received func(string)) error {
	conn, ch, err := a.connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	deliveries, err := ch.ConsumeWithContext(ctx, name+"amqp", "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for d := range deliveries {
		received(string(d.Body))
		_ = d.Ack(false) // otherwise it is delivered again
	}
	return errors.New("amqp: the consumer has ended")
}

type redisClient struct {
	*redis.Client
	// last is the id of the last entry that was received.
	last string
}

func newRedis(s *service) *redisClient {
	config := s.tls.Clone()
	config.ServerName = s.host
	options := &redis.Options{Addr: s.address(redisPort), Username: s.user, Password: s.password, TLSConfig: config}
	return &redisClient{redis.NewClient(options), "0"}
}

func (r *redisClient) send(ctx context.Context, body string) error {
	return r.XAdd(ctx, &redis.XAddArgs{Stream: name + "redis", Values: []string{"number", body}}).Err()
}

func (r *redisClient) receive(ctx context.Context, received func(string)) error {
	streams, err := r.XRead(ctx, &redis.XReadArgs{Streams: []string{name + "redis", r.last}, Block: time.Second}).Result()
	if errors.Is(err, redis.Nil) {
		return nil
	}
	for _, stream := range streams {
		for _, entry := range stream.Messages {
			received(fmt.Sprint(entry.Values["number"]))
			r.last = entry.ID
		}
	}
	return err
}

func (r *redisClient) replay(ctx context.Context, wanted func(string) bool) error {
	entries, err := r.XRange(ctx, name+"redis", "-", "+").Result()
	for _, entry := range entries {
		wanted(fmt.Sprint(entry.Values["number"]))
	}
	return err
}
