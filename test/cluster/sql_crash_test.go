package cluster

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

var sqlKills = flag.Int("sql-kills", 3, "how often a node is killed while SQL queries run")

// Event n belongs to the account n % accountCount, and has a fee with the same id.
const accountCount = 50

// crashQuery is a query that gives one result for each event. result returns that of event n.
type crashQuery struct {
	name, kind, text string
	result           func(n int) (a, b int)
}

var crashQueries = []crashQuery{
	{
		"projection", "STREAM", "SELECT account, id AS a, amount AS b FROM events PARTITION BY account",
		func(n int) (a, b int) { return n, n%accountCount + 1 },
	},
	{
		"aggregate", "TABLE", "SELECT account, COUNT(*) AS a, SUM(amount) AS b FROM events GROUP BY account",
		func(n int) (a, b int) { return n/accountCount + 1, (n/accountCount + 1) * (n%accountCount + 1) },
	},
	{
		"join", "STREAM", "SELECT e.account, f.fee AS a, c.rate AS b FROM events e " +
			"JOIN fees f WITHIN 1 DAY ON e.id = f.id JOIN accounts c ON e.account = c.account",
		func(n int) (a, b int) { return 3 * n, 7 * (n % accountCount) },
	},
}

// pipeline is each of crashQueries three times: into a topic, an AMQP queue and an SQS queue.
type pipeline struct {
	t       *testing.T
	servers []*harness.Server
	topics  []*sinkReader
	// stopEvents stops the producer, and returns the number of events.
	stopEvents func() int
}

func startPipeline(t *testing.T, servers ...*harness.Server) *pipeline {
	t.Helper()
	p, s := &pipeline{t: t, servers: servers}, servers[0]
	execute(t, s, `
		CREATE STREAM events (id INT, account INT, amount INT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON', PARTITIONS=3);
		CREATE STREAM fees (id INT, fee INT) WITH (KAFKA_TOPIC='fees', VALUE_FORMAT='JSON', PARTITIONS=2);
		CREATE TABLE accounts (account INT PRIMARY KEY, rate INT) WITH (KAFKA_TOPIC='accounts', FORMAT='JSON', PARTITIONS=1);`)
	producer := kafkaClient(t, servers, kgo.ProducerLinger(0), kgo.StopProducerOnDataLossDetected())
	var rates []*kgo.Record
	for account := range accountCount {
		rates = append(rates, &kgo.Record{
			Topic:     "accounts",
			Key:       fmt.Append(nil, account),
			Value:     fmt.Appendf(nil, `{"rate":%d}`, 7*account),
			Timestamp: time.Now().Add(-time.Minute),
		})
	}
	check(t, producer.ProduceSync(t.Context(), rates...).FirstErr())
	channel := channelAt(t, s)
	for _, q := range crashQueries {
		_, err := channel.QueueDeclare(q.name+"_amqp", true, false, false, false, nil)
		check(t, err)
		check(t, askSQS(t, s, "CreateQueue", `{"QueueName":"`+q.name+`_sqs"}`))
		for sink, more := range map[string]string{"_topic": fmt.Sprint(", PARTITIONS=", sinkPartitions), "_amqp": "", "_sqs": ""} {
			execute(t, s, fmt.Sprintf("CREATE %s %s WITH (KAFKA_TOPIC='%[2]s', KEY_FORMAT='JSON'%s) AS %s;", q.kind, q.name+sink, more, q.text))
		}
		p.topics = append(p.topics, readSink(t, servers, q.name+"_topic"))
	}
	p.stopEvents = produceEvents(t, producer)
	return p
}

// produceEvents writes events and their fees until the returned function is called.
func produceEvents(t *testing.T, producer *kgo.Client) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	n := 0
	writing.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			var records []*kgo.Record
			for end := n + 10; n < end; n++ {
				key, account := fmt.Append(nil, n), n%accountCount
				records = append(records,
					&kgo.Record{Topic: "events", Key: key, Value: fmt.Appendf(nil, `{"id":%d,"account":%d,"amount":%d}`, n, account, account+1)},
					&kgo.Record{Topic: "fees", Key: key, Value: fmt.Appendf(nil, `{"id":%d,"fee":%d}`, n, 3*n)})
			}
			if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil && t.Context().Err() == nil {
				t.Errorf("writing events: %v", err)
				return
			}
		}
	})
	t.Cleanup(func() { producer.Close(); writing.Wait() })
	return func() int {
		cancel()
		writing.Wait()
		return n
	}
}

// run waits until each query has written new results, and then for a random time, so that the next
// kill meets queries at work.
func (p *pipeline) run() {
	p.t.Helper()
	var before []int
	for _, topic := range p.topics {
		before = append(before, topic.count())
	}
	for i, topic := range p.topics {
		topic.await(p.t, before[i]+1)
	}
	<-time.After(rand.N(100 * time.Millisecond))
}

// check compares every sink with the results of all events.
func (p *pipeline) check() {
	t, s := p.t, p.servers[0]
	events := p.stopEvents()
	flushQueries(t, s)
	for i, q := range crashQueries {
		var want []string
		for n := range events {
			a, b := q.result(n)
			want = append(want, fmt.Sprintf(`{"A":%d,"B":%d}`, a, b))
		}
		wantOnce(t, q.name+"_topic", p.topics[i].all(t), want)
		wantOnce(t, q.name+"_amqp", drainAMQP(t, s, q.name+"_amqp"), want)
		wantOnce(t, q.name+"_sqs", drainSQS(t, s, q.name+"_sqs"), want)
	}
	t.Logf("%d kills, %d events, each with a result in %d sinks", *sqlKills, events, 3*len(crashQueries))
}

func drainAMQP(t *testing.T, s *harness.Server, queue string) (bodies []string) {
	t.Helper()
	channel := channelAt(t, s)
	state, err := channel.QueueDeclarePassive(queue, true, false, false, false, nil)
	check(t, err)
	deliveries, err := channel.Consume(queue, "", true, false, false, false, nil)
	check(t, err)
	for range state.Messages {
		bodies = append(bodies, string(next(t, deliveries).Body))
	}
	return bodies
}

// drainSQS receives until the queue is empty. It deletes nothing, but hides each message for hours.
func drainSQS(t *testing.T, s *harness.Server, queue string) (bodies []string) {
	t.Helper()
	receive := fmt.Sprintf(`{"QueueUrl":"http://%s/000000000000/%s","MaxNumberOfMessages":10,"VisibilityTimeout":36000}`, s.Address("aws"), queue)
	for {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.Address("aws"), strings.NewReader(receive))
		check(t, err)
		request.Header.Set("Content-Type", "application/x-amz-json-1.0")
		request.Header.Set("X-Amz-Target", "AmazonSQS.ReceiveMessage")
		response, err := http.DefaultClient.Do(request)
		check(t, err)
		var answer struct {
			Message  string
			Messages []struct{ Body string }
		}
		check(t, json.NewDecoder(response.Body).Decode(&answer))
		check(t, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			t.Fatalf("receiving from %s: %s: %s", queue, response.Status, answer.Message)
		}
		if len(answer.Messages) == 0 {
			return bodies
		}
		for _, m := range answer.Messages {
			bodies = append(bodies, m.Body)
		}
	}
}

var sqlShards = []string{"--data-shards", "4"}

func TestSQLSurvivesKillsOfOneNode(t *testing.T) {
	s := harness.Start(t, sqlShards...)
	p := startPipeline(t, s)
	for range *sqlKills {
		p.run()
		s.Kill()
		s.Restart()
	}
	p.run()
	p.check()
}

// TestSQLSurvivesKillsInACluster has three kinds of round in turn: the other nodes take over from
// a killed node, a killed node returns at once, and all nodes are killed.
func TestSQLSurvivesKillsInACluster(t *testing.T) {
	servers := slices.Collect(maps.Values(three(t, sqlShards...)))
	p := startPipeline(t, servers...)
	for round := range *sqlKills {
		p.run()
		victim := servers[rand.N(len(servers))]
		victim.Kill()
		switch round % 3 {
		case 0:
			p.run()
			victim.Restart()
		case 1:
			victim.Restart()
		default:
			for _, s := range servers {
				s.Kill()
			}
			restartTogether(t, servers...)
		}
	}
	p.run()
	until(t, servers[0], "healthy", healthy)
	p.check()
}
