package hostile

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

// protocol is a well-behaved client, which also knows what slow clients of its protocol send.
type protocol interface {
	// roundTrip writes a message of size bytes and reads it back.
	roundTrip(size int) error
	// unfinishedRequest returns a large request without its end.
	unfinishedRequest() []byte
	// largeAnswer stores large messages, and returns a request for them.
	largeAnswer() []byte
}

// protocols connects a client for each listener. Its operations end with the context.
var protocols = map[string]func(context.Context, *testing.T, *harness.Server) protocol{
	"kafka": connectKafka, "amqp": connectAMQP, "redis": connectRedis, "aws": connectAWS, "http": connectHTTP,
	"registry": connectRegistry, "sql": connectSQL, "connect": connectConnectors, "mqtt": connectMQTT, "stomp": connectSTOMP,
}

// baitMessages is how many large messages a slow reader asks for.
const baitMessages = 4

// base holds the fields common to all clients.
type base struct {
	ctx context.Context // bounds the test
	t   *testing.T
	s   *harness.Server
}

func (b base) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func cameBack(sent, got int) error {
	if got != sent {
		return fmt.Errorf("%d bytes came back of %d", got, sent)
	}
	return nil
}

func unfinished(request []byte) []byte { return request[:len(request)-1000] }

type kafkaClient struct {
	base
	*kgo.Client
}

func connectKafka(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("kafka-trips"),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ConsumeTopics("kafka-trips"))
	k := &kafkaClient{base{ctx, t, s}, c}
	k.must(err)
	t.Cleanup(c.Close)
	return k
}

func (c *kafkaClient) roundTrip(size int) error {
	if err := c.ProduceSync(c.ctx, kgo.SliceRecord(make([]byte, size))).FirstErr(); err != nil {
		return err
	}
	fetches := c.PollRecords(c.ctx, 1)
	if err := fetches.Err(); err != nil {
		return err
	}
	return cameBack(size, len(fetches.Records()[0].Value))
}

func (*kafkaClient) unfinishedRequest() []byte {
	return unfinished(request(&kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: bait, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, largeBytes)}}},
	}}))
}

func (c *kafkaClient) largeAnswer() []byte {
	fillBait(c.t, c.s)
	return request(&kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 8 << 20, Topics: []kmsg.FetchRequestTopic{
		{Topic: bait, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 8 << 20}}},
	}})
}

type amqpClient struct {
	base
	*amqp.Channel
	deliveries <-chan amqp.Delivery // nil before the first round trip
}

func connectAMQP(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := &amqpClient{base: base{ctx, t, s}}
	conn, err := amqp.DialConfig(s.AMQP(), amqp.Config{Heartbeat: giveUpTime})
	c.must(err)
	t.Cleanup(func() { _ = conn.Close() })
	c.Channel, err = conn.Channel()
	c.must(err)
	c.must(c.Confirm(false))
	_, err = c.QueueDeclare("trips", true, false, false, false, nil)
	c.must(err)
	return c
}

func (c *amqpClient) publish(queue string, body []byte) error {
	confirmation, err := c.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: body})
	if err != nil {
		return err
	}
	if ok, err := confirmation.WaitContext(c.ctx); !ok {
		return errors.Join(errors.New("a message was not confirmed"), err)
	}
	return nil
}

func (c *amqpClient) roundTrip(size int) (err error) {
	if c.deliveries == nil {
		c.deliveries, err = c.ConsumeWithContext(c.ctx, "trips", "", true, false, false, false, nil)
		c.must(err)
	}
	if err := c.publish("trips", make([]byte, size)); err != nil {
		return err
	}
	return cameBack(size, len((<-c.deliveries).Body))
}

// amqpFrame appends a frame whose payload is the parts.
func amqpFrame(b []byte, kind, channel byte, parts ...string) []byte {
	payload := strings.Join(parts, "")
	b = binary.BigEndian.AppendUint32(append(b, kind, 0, channel), uint32(len(payload)))
	return append(append(b, payload...), 0xce)
}

// amqpOpen logs in without heartbeats, and opens channel 1.
func amqpOpen() []byte {
	b := amqpFrame([]byte("AMQP\x00\x00\x09\x01"), 1, 0, "\x00\x0a\x00\x0b",
		"\x00\x00\x00\x00", "\x05PLAIN", "\x00\x00\x00\x0c\x00guest\x00guest", "\x05en_US")
	b = amqpFrame(b, 1, 0, "\x00\x0a\x00\x1f", "\x00\x08", "\x00\x02\x00\x00", "\x00\x00") // tune-ok
	b = amqpFrame(b, 1, 0, "\x00\x0a\x00\x28", "\x01/", "\x00\x00")                        // connection.open
	return amqpFrame(b, 1, 1, "\x00\x14\x00\x0a\x00")
}

func (*amqpClient) unfinishedRequest() []byte {
	b := amqpFrame(amqpOpen(), 1, 1, "\x00\x3c\x00\x28\x00\x00", "\x00", "\x05trips", "\x00") // basic.publish
	b = amqpFrame(b, 2, 1, "\x00\x3c\x00\x00", string(binary.BigEndian.AppendUint64(nil, largeBytes)), "\x00\x00")
	for range 9 {
		b = amqpFrame(b, 3, 1, strings.Repeat("x", largeBytes/9))
	}
	return unfinished(b)
}

func (c *amqpClient) largeAnswer() []byte {
	_, err := c.QueueDeclare(bait, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	c.must(err)
	for range baitMessages {
		c.must(c.publish(bait, make([]byte, largeBytes)))
	}
	b := amqpFrame(amqpOpen(), 1, 1, "\x00\x3c\x00\x0a", "\x00\x00\x00\x00", "\x00\x64", "\x00") // basic.qos
	return amqpFrame(b, 1, 1, "\x00\x3c\x00\x14\x00\x00", "\x04"+bait, "\x00",
		"\x00", "\x00\x00\x00\x1a", "\x0fx-stream-offset", "S\x00\x00\x00\x05first")
}

type redisClient struct {
	base
	*redis.Client
}

func connectRedis(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: giveUpTime, WriteTimeout: giveUpTime, MaxRetries: -1})
	t.Cleanup(func() { _ = c.Close() })
	return &redisClient{base{ctx, t, s}, c}
}

func (c *redisClient) add(stream string, size int) (id string, err error) {
	return c.XAdd(c.ctx, &redis.XAddArgs{Stream: stream, Values: []string{"v", strings.Repeat("x", size)}}).Result()
}

func (c *redisClient) roundTrip(size int) error {
	id, err := c.add("redis-trips", size)
	if err != nil {
		return err
	}
	entries, err := c.XRange(c.ctx, "redis-trips", id, id).Result()
	if err != nil || len(entries) != 1 {
		return errors.Join(fmt.Errorf("%d entries came back", len(entries)), err)
	}
	return cameBack(size, len(fmt.Sprint(entries[0].Values["v"])))
}

func (*redisClient) unfinishedRequest() []byte {
	return unfinished(fmt.Appendf(nil, "*5\r\n$4\r\nXADD\r\n$4\r\n%s\r\n$1\r\n*\r\n$1\r\nv\r\n$%d\r\n%s",
		bait, largeBytes, strings.Repeat("x", largeBytes)))
}

func (c *redisClient) largeAnswer() []byte {
	for range baitMessages {
		_, err := c.add(bait, largeBytes)
		c.must(err)
	}
	return []byte("XRANGE " + bait + " - +\r\n")
}

// ask sends an HTTP request to the management API or, if a target is given, to Kinesis. A
// status of 300 or above is an error.
func ask(ctx context.Context, method, url, target, body string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if target != "" {
		r.Header.Set("X-Amz-Target", kinesisTarget+target)
	} else {
		r.SetBasicAuth("guest", "guest")
	}
	return answerTo(r)
}

// answerTo sends a request and returns the response's body. A status from 300 up is an error.
func answerTo(r *http.Request) ([]byte, error) {
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s%s: %s: %s", r.Method, r.URL, r.Header.Get("X-Amz-Target"), answer.Status, text)
	}
	return text, err
}

// rawHTTP returns the bytes of an HTTP request.
func rawHTTP(line, header, body string) []byte {
	return fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Length: %d\r\n\r\n%s", line, header, len(body), body)
}

const kinesisTarget = "Kinesis_20131202."

type awsClient struct {
	base
	iterator string // positioned after the last round trip's record
}

type kinesisAnswer struct {
	ShardIterator, NextShardIterator string
	Records                          []struct{ Data []byte }
}

func connectAWS(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := &awsClient{base: base{ctx, t, s}}
	c.iterator = c.create("aws-trips")
	return c
}

func (c *awsClient) call(target, body string) (a kinesisAnswer, err error) {
	text, err := ask(c.ctx, "POST", "http://"+c.s.Address("aws"), target, body)
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}

// create creates a stream and returns an iterator at its start.
func (c *awsClient) create(stream string) string {
	_, err := c.call("CreateStream", fmt.Sprintf(`{"StreamName":%q,"ShardCount":1}`, stream))
	c.must(err)
	a, err := c.call("GetShardIterator", fmt.Sprintf(`{"StreamName":%q,"ShardId":"shardId-000000000000","ShardIteratorType":"TRIM_HORIZON"}`, stream))
	c.must(err)
	return a.ShardIterator
}

func putRecord(stream string, size int) string {
	return fmt.Sprintf(`{"StreamName":%q,"PartitionKey":"k","Data":%q}`, stream, base64.StdEncoding.EncodeToString(make([]byte, size)))
}

func getRecords(iterator string) string { return fmt.Sprintf(`{"ShardIterator":%q}`, iterator) }

func (c *awsClient) roundTrip(size int) error {
	if _, err := c.call("PutRecord", putRecord("aws-trips", size)); err != nil {
		return err
	}
	a, err := c.call("GetRecords", getRecords(c.iterator))
	c.iterator = a.NextShardIterator
	if err != nil || len(a.Records) != 1 {
		return errors.Join(fmt.Errorf("%d records came back", len(a.Records)), err)
	}
	return cameBack(size, len(a.Records[0].Data))
}

func (*awsClient) unfinishedRequest() []byte {
	return unfinished(rawHTTP("POST /", "X-Amz-Target: "+kinesisTarget+"PutRecord", putRecord(bait, largeBytes)))
}

func (c *awsClient) largeAnswer() []byte {
	iterator := c.create(bait)
	for range baitMessages {
		_, err := c.call("PutRecord", putRecord(bait, largeBytes))
		c.must(err)
	}
	return rawHTTP("POST /", "X-Amz-Target: "+kinesisTarget+"GetRecords", getRecords(iterator))
}

type httpClient struct{ base }

const (
	guest       = "Authorization: Basic Z3Vlc3Q6Z3Vlc3Q="
	publishPath = "/api/exchanges/%2F/amq.default/publish"
)

func connectHTTP(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := &httpClient{base{ctx, t, s}}
	_, err := ask(ctx, "PUT", s.HTTP()+"/api/queues/%2F/http-trips", "", `{"durable":true}`)
	c.must(err)
	return c
}

func publishBody(size int) string {
	return fmt.Sprintf(`{"properties":{},"routing_key":"http-trips","payload":%q}`, strings.Repeat("#", size))
}

func (c *httpClient) roundTrip(size int) error {
	if _, err := ask(c.ctx, "POST", c.s.HTTP()+publishPath, "", publishBody(size)); err != nil {
		return err
	}
	text, err := ask(c.ctx, "POST", c.s.HTTP()+"/api/queues/%2F/http-trips/get", "", `{"count":1,"ackmode":"ack_requeue_false"}`)
	return errors.Join(err, cameBack(size, bytes.Count(text, []byte("#"))))
}

func (*httpClient) unfinishedRequest() []byte {
	return unfinished(rawHTTP("POST "+publishPath, guest, publishBody(largeBytes)))
}

func (c *httpClient) largeAnswer() []byte {
	const queues = 30
	for i := range queues {
		arguments := fmt.Sprintf(`{"durable":true,"arguments":{"note":%q}}`, strings.Repeat("x", largeBytes/queues))
		_, err := ask(c.ctx, "PUT", fmt.Sprint(c.s.HTTP(), "/api/queues/%2F/", bait, i), "", arguments)
		c.must(err)
	}
	return rawHTTP("GET /api/queues", guest, "")
}

type registryClient struct{ base }

func connectRegistry(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	return &registryClient{base{ctx, t, s}}
}

// schemaBody returns a request to register an Avro schema whose documentation has size bytes.
func schemaBody(size int) string {
	return fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"R","fields":[],"doc":"`+strings.Repeat("#", size)+`"}`)
}

// register registers schemaBody(size), and returns the path at which it can be read.
func (c *registryClient) register(size int) (path string, err error) {
	path = fmt.Sprintf("/subjects/size-%d/versions", size)
	_, err = ask(c.ctx, "POST", "http://"+c.s.Address("registry")+path, "", schemaBody(size))
	return path + "/1", err
}

func (c *registryClient) roundTrip(size int) error {
	path, err := c.register(size)
	if err != nil {
		return err
	}
	text, err := ask(c.ctx, "GET", "http://"+c.s.Address("registry")+path, "", "")
	return errors.Join(err, cameBack(size, bytes.Count(text, []byte("#"))))
}

func (*registryClient) unfinishedRequest() []byte {
	return unfinished(rawHTTP("POST /subjects/"+bait+"/versions", guest, schemaBody(largeBytes)))
}

func (c *registryClient) largeAnswer() []byte {
	path, err := c.register(largeBytes)
	c.must(err)
	return rawHTTP("GET "+path, guest, "")
}
