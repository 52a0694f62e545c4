package cluster

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// objectsPerProtocol is the number of SQS queues, Redis streams and Kinesis shards of a mixedLoad.
const objectsPerProtocol = 4

// mixedLoad is clients of all five protocols, and a SQL query over the Kafka topic. The AMQP clients
// stay at three nodes. Those of SQS, Kinesis, Redis and SQL send each request to the next node, and
// never retry: an error fails the test, unless the node is leaving.
type mixedLoad struct {
	t        *testing.T
	home     *harness.Server // a node that stays
	records  *load
	messages *queueLoad
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu      sync.Mutex
	nodes   map[uint64]*asker
	leaving map[uint64]bool
	turn    int
	tallies map[string]*tally // by protocol
}

// tally is what the clients of one protocol have observed.
type tally struct {
	rounds  int
	slowest time.Duration // of the rounds that succeeded
	// excused counts the errors at leaving nodes.
	excused int
	// acked holds the numbers that were written, and delivered how often each was consumed.
	acked     []string
	delivered map[string]int
}

// exchange is one round of a protocol's client: it writes the number, and reads. It returns the
// answer that was an error, or "".
type exchange func(l *mixedLoad, a *asker, n int) (failure string)

var exchanges = map[string]exchange{
	"SQS": (*mixedLoad).viaSQS, "Kinesis": (*mixedLoad).viaKinesis, "Redis": (*mixedLoad).viaRedis, "SQL": (*mixedLoad).viaSQL,
}

// startMixedLoad starts the clients. The AMQP clients use the three given nodes.
func startMixedLoad(t *testing.T, servers map[uint64]*harness.Server, staying ...uint64) *mixedLoad {
	t.Helper()
	a, b, c := servers[staying[0]], servers[staying[1]], servers[staying[2]]
	l := &mixedLoad{t: t, home: a, nodes: askersOf(t, servers), leaving: map[uint64]bool{}, tallies: map[string]*tally{}}
	l.records = produce(t, a.Kafka(), b.Kafka(), c.Kafka())
	began := time.Now()
	l.messages = startQueues(t, map[uint64]*harness.Server{1: a, 2: b, 3: c}, false)
	t.Logf("the AMQP clients run after %s", time.Since(began))
	execute(t, a, `CREATE STREAM numbers (n BIGINT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', WRAP_SINGLE_VALUE=false);
		CREATE TABLE totals AS SELECT n % 10 AS digit, COUNT(*) AS records, SUM(n) AS total FROM numbers GROUP BY n % 10;`)
	streams.Create(t, streams.Client(a), objectsPerProtocol)
	for i := range objectsPerProtocol {
		check(t, askSQS(t, a, "CreateQueue", fmt.Sprintf(`{"QueueName":"sqs-%d","Attributes":{"VisibilityTimeout":"30"}}`, i)))
		l.nodes[staying[0]].expect(t, viaRedis(fmt.Sprintf("XGROUP CREATE redis-%d readers 0 MKSTREAM", i)), "got OK")
	}
	ctx, stop := context.WithCancel(t.Context())
	l.stop = stop
	for protocol := range exchanges {
		l.tallies[protocol] = &tally{delivered: map[string]int{}}
	}
	for protocol := range exchanges {
		l.running.Go(func() { l.run(ctx, protocol) })
	}
	t.Cleanup(l.running.Wait)
	l.progress()
	t.Logf("all clients run after %s", time.Since(began))
	return l
}

func (l *mixedLoad) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// add sends requests to another node too.
func (l *mixedLoad) add(id uint64, s *harness.Server) {
	askers := askersOf(l.t, map[uint64]*harness.Server{id: s})
	l.locked(func() { maps.Copy(l.nodes, askers) })
}

// excuse permits errors at a node. It gets requests until the first of them.
func (l *mixedLoad) excuse(id uint64) { l.locked(func() { l.leaving[id] = true }) }

func (l *mixedLoad) run(ctx context.Context, protocol string) {
	tick := time.NewTicker(2 * *pace)
	defer tick.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		var id uint64
		var a *asker
		l.locked(func() {
			ids := slices.Sorted(maps.Keys(l.nodes))
			l.turn++
			id = ids[l.turn%len(ids)]
			a = l.nodes[id]
		})
		began := time.Now()
		failure := exchanges[protocol](l, a, n)
		l.locked(func() {
			switch x := l.tallies[protocol]; {
			case failure == "":
				x.rounds, x.slowest = x.rounds+1, max(x.slowest, time.Since(began))
			case l.leaving[id]:
				l.t.Logf("%s at leaving node %d: %.200s", protocol, id, failure)
				x.excused++
				delete(l.nodes, id)
			case l.t.Context().Err() == nil:
				l.t.Errorf("%s: %s at node %d: %s", time.Now().Format(time.StampMilli), protocol, id, failure)
			}
		})
		<-tick.C
	}
}

// ask returns a request's answer, and whether it is a success.
func (l *mixedLoad) ask(a *asker, r request) (answer string, ok bool) {
	ctx, cancel := context.WithTimeout(l.t.Context(), patience)
	defer cancel()
	answer = r(ctx, a)
	return answer, strings.HasPrefix(answer, "200 OK") || strings.HasPrefix(answer, "got ")
}

// numberPattern finds the messages that label makes.
var numberPattern = regexp.MustCompile(`number-\d+`)

func label(n int) string { return "number-" + strconv.Itoa(n) }

// write sends a request that writes a number.
func (l *mixedLoad) write(protocol string, a *asker, n int, r request) (failure string) {
	answer, ok := l.ask(a, r)
	if !ok {
		return "writing: " + answer
	}
	l.locked(func() { l.tallies[protocol].acked = append(l.tallies[protocol].acked, label(n)) })
	return ""
}

// consume sends a request that consumes numbers, and then the request that acknowledges each
// delivery that the pattern finds.
func (l *mixedLoad) consume(
	protocol string, a *asker, r request, deliveries *regexp.Regexp, acknowledge func(delivery string) request,
) (failure string) {
	answer, ok := l.ask(a, r)
	if !ok && answer != "redis: nil" {
		return "reading: " + answer
	}
	l.locked(func() {
		for _, number := range numberPattern.FindAllString(answer, -1) {
			l.tallies[protocol].delivered[number]++
		}
	})
	for _, delivery := range deliveries.FindAllString(answer, -1) {
		if answer, ok := l.ask(a, acknowledge(delivery)); !ok {
			return "acknowledging: " + answer
		}
	}
	return ""
}

var (
	receiptPattern  = regexp.MustCompile(`"ReceiptHandle":"[^"]*"`)
	entryIDPattern  = regexp.MustCompile(`\d{13}-\d+`)
	iteratorPattern = regexp.MustCompile(`"ShardIterator":"[^"]*"`)
)

func (l *mixedLoad) viaSQS(a *asker, n int) string {
	send := fmt.Sprintf(`{"QueueUrl":"sqs-%d","MessageBody":%q}`, n%objectsPerProtocol, label(n))
	if failure := l.write("SQS", a, n, viaSQS("SendMessage", send)); failure != "" {
		return failure
	}
	return l.receiveSQS(a, (n+1)%objectsPerProtocol)
}

func (l *mixedLoad) receiveSQS(a *asker, i int) string {
	queue := fmt.Sprintf(`{"QueueUrl":"sqs-%d",`, i)
	return l.consume("SQS", a, viaSQS("ReceiveMessage", queue+`"MaxNumberOfMessages":10}`), receiptPattern,
		func(receipt string) request { return viaSQS("DeleteMessage", queue+receipt+"}") })
}

func (l *mixedLoad) viaRedis(a *asker, n int) string {
	if failure := l.write("Redis", a, n, viaRedis(fmt.Sprintf("XADD redis-%d * n %s", n%objectsPerProtocol, label(n)))); failure != "" {
		return failure
	}
	stream := fmt.Sprint("redis-", (n+1)%objectsPerProtocol)
	return l.consume("Redis", a, viaRedis("XREADGROUP GROUP readers one STREAMS "+stream+" >"), entryIDPattern,
		func(id string) request { return viaRedis("XACK " + stream + " readers " + id) })
}

func (l *mixedLoad) viaKinesis(a *asker, n int) string {
	put := fmt.Sprintf(`{"StreamName":%q,"PartitionKey":"%d","Data":%q}`, streams.Name, n, base64.StdEncoding.EncodeToString([]byte(label(n))))
	if failure := l.write("Kinesis", a, n, viaKinesis("PutRecord", put)); failure != "" {
		return failure
	}
	start := fmt.Sprintf(`{"StreamName":%q,"ShardId":"shardId-%012d","ShardIteratorType":"TRIM_HORIZON"}`, streams.Name, n%objectsPerProtocol)
	return l.consume("Kinesis", a, viaKinesis("GetShardIterator", start), iteratorPattern,
		func(iterator string) request { return viaKinesis("GetRecords", `{"Limit":5,`+iterator+"}") })
}

func (l *mixedLoad) viaSQL(a *asker, n int) string {
	if _, err := a.SQL().Rows(fmt.Sprintf("SELECT total FROM totals WHERE digit = %d;", n%10)); err != nil {
		return err.Error()
	}
	return ""
}

// progress waits until every client has made progress, and returns the Kafka producer's longest pause.
func (l *mixedLoad) progress() time.Duration {
	l.t.Helper()
	for protocol, x := range l.tallies {
		var want, got int
		l.locked(func() { want = x.rounds + len(l.nodes) })
		eventually(l.t, protocol+" makes progress", func() bool {
			l.locked(func() { got = x.rounds })
			return got >= want
		})
	}
	l.messages.progress(1, 2, 3)
	return l.records.progress(20)
}

// end stops the clients, and checks that nothing is lost or repeated.
func (l *mixedLoad) end() {
	t := l.t
	t.Helper()
	l.stop()
	l.running.Wait()
	l.records.end(l.home.Kafka())
	l.messages.end()
	a := askersOf(t, map[uint64]*harness.Server{0: l.home})[0]
	l.checkSQS(a)
	var entries, records []string
	for i := range objectsPerProtocol {
		entries = append(entries, numberPattern.FindAllString(viaRedis(fmt.Sprintf("XRANGE redis-%d - +", i))(t.Context(), a), -1)...)
	}
	for _, r := range streams.ReadAll(t, streams.Client(l.home)) {
		records = append(records, string(r.Data))
	}
	l.tallies["Redis"].checkLog(t, "Redis", entries)
	l.tallies["Kinesis"].checkLog(t, "Kinesis", records)
	l.checkTotals()
	for protocol, x := range l.tallies {
		t.Logf("the slowest round of %s took %s", protocol, x.slowest)
	}
	t.Logf("acknowledged: %d by Kafka, %d by AMQP, %d by SQS, %d by Kinesis, %d by Redis", l.records.total, len(l.messages.all),
		len(l.tallies["SQS"].acked), len(l.tallies["Kinesis"].acked), len(l.tallies["Redis"].acked))
}

// checkSQS receives the rest. Only an error at a leaving node may cause a second delivery.
func (l *mixedLoad) checkSQS(a *asker) {
	x := l.tallies["SQS"]
	eventually(l.t, "every message of SQS is received", func() bool {
		for i := range objectsPerProtocol {
			if failure := l.receiveSQS(a, i); failure != "" {
				l.t.Fatal(failure)
			}
		}
		return !slices.ContainsFunc(x.acked, func(number string) bool { return x.delivered[number] == 0 })
	})
	for number, n := range x.delivered {
		if n > 1+x.excused {
			l.t.Errorf("SQS delivered %s %d times", number, n)
		}
	}
}

// checkLog compares a log with the acknowledged writes. A failed write may be in it too.
func (x *tally) checkLog(t *testing.T, protocol string, log []string) {
	t.Helper()
	stored := map[string]int{}
	for _, number := range log {
		stored[number]++
	}
	for _, number := range x.acked {
		if stored[number] != 1 || x.delivered[number] > 1 {
			t.Errorf("%s has stored %s %d times, and delivered it %d times", protocol, number, stored[number], x.delivered[number])
		}
	}
	if len(log) > len(x.acked)+x.excused {
		t.Errorf("%s has %d records for %d acknowledged and %d failed writes", protocol, len(log), len(x.acked), x.excused)
	}
}

// checkTotals checks that the query has counted each record of the topic once.
func (l *mixedLoad) checkTotals() {
	var records, totals [10]int
	for _, offsets := range l.records.acked {
		for n := range offsets {
			records[n%10], totals[n%10] = records[n%10]+1, totals[n%10]+n
		}
	}
	var want []string
	for digit := range records {
		want = append(want, fmt.Sprintf("[%d,%d,%d]", digit, records[digit], totals[digit]))
	}
	flushQueries(l.t, l.home)
	rows, err := l.home.SQL().Rows("SELECT digit, records, total FROM totals;")
	check(l.t, err)
	wantOnce(l.t, "totals", rows, want)
}
