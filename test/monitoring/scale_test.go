package monitoring

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

var scale = flag.String("scale", "", "measure console and metrics with 10,000 topics and queues, and write the results to this file (Linux)")

const (
	objects     = 5000 // number of topics, and also of queues
	groups      = 500
	connections = 1000
	interval    = 15 * time.Second // of scrapes
	requests    = 11               // for each median
)

// TestScale is a measurement. It asserts only that the intended load was created.
func TestScale(t *testing.T) {
	if *scale == "" {
		t.Skip("-scale FILE runs it")
	}
	s := harness.Start(t)
	fillTopics(t, s)
	fillQueues(t, s)
	await(t, s, "/metrics", fmt.Sprintf(`(?s)polylog_queues %d\n.*polylog_lag_records %[1]d\n.*"amqp"\} %d\n`, objects, connections))
	await(t, s, "/groups", fmt.Sprintf("of %d groups", groups))

	var out strings.Builder
	fmt.Fprintf(&out, "# What monitoring costs\n\n%d topics and %[1]d queues with a message each, %d groups that lag on ten topics each, "+
		"%d AMQP connections with a consumer each, no traffic. %d cores (%s), shared with the client. Made by `make bench-monitoring`.\n\n"+
		"| page | median of %d, ms | processor time, ms |\n|---|--:|--:|\n",
		objects, groups, connections, runtime.NumCPU(), runtime.GOARCH, requests)
	for path := range strings.FieldsSeq(`/ /queues /queue?name=queue-7 /topics /topic?name=topic-7 /messages /groups /group?name=group-7 /connections
		/dead-letters /exchanges /find?find=49 /v1/health /metrics /metrics/per-object /metrics/kafka /metrics/redpanda`) {
		var took []time.Duration
		before := processorTime(t, s)
		for range requests {
			began := time.Now()
			request(t, s, http.MethodGet, path)
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		fmt.Fprintf(&out, "| `%s` | %d | %d |\n", path, took[requests/2].Milliseconds(), (processorTime(t, s)-before).Milliseconds()/requests)
	}
	fmt.Fprintf(&out, "\n| the whole server over %v | share of a core |\n|---|--:|\n", 2*interval)
	fmt.Fprintf(&out, "| keeping the console's history | %.1f %% |\n", load(t, s))
	fmt.Fprintf(&out, "| and `/metrics`, `/metrics/per-object` and the overview every %v | %.1f %% |\n",
		interval, load(t, s, "/metrics", "/metrics/per-object", "/"))
	check(t, os.WriteFile(*scale, []byte(out.String()), 0o644))
}

// load returns the percentage of a core that the server uses while pages are fetched at intervals.
func load(t *testing.T, s *harness.Server, paths ...string) float64 {
	began, before := time.Now(), processorTime(t, s)
	for range 2 {
		next := time.After(interval)
		for _, path := range paths {
			request(t, s, http.MethodGet, path)
		}
		<-next
	}
	return 100 * float64(processorTime(t, s)-before) / float64(time.Since(began))
}

// processorTime adds up utime and stime of proc(5).
func processorTime(t *testing.T, s *harness.Server) (sum time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.Pid()))
	check(t, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.Atoi(field)
		check(t, err)
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}

func fillTopics(t *testing.T, s *harness.Server) {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()))
	check(t, err)
	defer c.Close()
	var records []*kgo.Record
	for g := range groups {
		create, commit := kmsg.NewCreateTopicsRequest(), kmsg.NewOffsetCommitRequest()
		for i := g; i < objects; i += groups {
			create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{
				Topic:             fmt.Sprint("topic-", i),
				NumPartitions:     1,
				ReplicationFactor: 1,
			})
		}
		created, err := create.RequestWith(t.Context(), c)
		check(t, err)
		commit.Group = fmt.Sprint("group-", g)
		for _, topic := range created.Topics {
			records = append(records, &kgo.Record{Topic: topic.Topic, Value: []byte("x")})
			commit.Topics = append(commit.Topics, kmsg.OffsetCommitRequestTopic{
				Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}},
			})
		}
		_, err = commit.RequestWith(t.Context(), c)
		check(t, err)
	}
	check(t, c.ProduceSync(t.Context(), records...).FirstErr())
}

func fillQueues(t *testing.T, s *harness.Server) {
	for c := range connections {
		ch := channel(t, s)
		for i := c; i < objects; i += connections {
			q, err := ch.QueueDeclare(fmt.Sprint("queue-", i), true, false, false, false, nil)
			check(t, err)
			check(t, ch.PublishWithContext(t.Context(), "", q.Name, false, false, amqp.Publishing{Body: []byte("x")}))
		}
		_, err := ch.Consume(fmt.Sprint("queue-", c), "", false, false, false, false, nil)
		check(t, err)
	}
}
