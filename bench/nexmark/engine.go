package nexmark

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

// engine runs one job at a time.
type engine interface {
	// start creates the topic of the results and starts the query.
	start(ctx context.Context, j *Job) error
	// drain returns when the engine has processed all input and committed the results.
	drain(ctx context.Context, j *Job) error
	// stop stops the query, also after start has failed.
	stop(ctx context.Context, j *Job) error
}

// The names of the peers.
const (
	KafkaStreams = "kafka-streams"
	Flink        = "flink"
)

// engineOf returns the engine of a server.
func engineOf(s *peer.Server) engine {
	switch s.Name {
	case KafkaStreams:
		return streams{s.Addr}
	case Flink:
		return flink{s.Addr}
	default:
		return polylog{s.HTTP}
	}
}

// Broker returns the Kafka address of a Polylog server, or of a peer's broker.
func Broker(s *peer.Server) string {
	if len(s.Others) > 0 {
		return s.Others[0].Addr
	}
	return s.Addr
}

// post sends a request and returns the body of the answer, whose status must be 200.
func post(ctx context.Context, url string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.3000s", url, answer.Status, text)
	}
	return text, err
}

// polylog is Polylog's SQL, at the address of the HTTP API.
type polylog struct{ addr string }

func (p polylog) execute(ctx context.Context, j *Job, statements string) error {
	body, err := json.Marshal(map[string]any{
		"ksql":              strings.ReplaceAll(statements, "${job}", j.name),
		"streamsProperties": map[string]string{"auto.offset.reset": "earliest"},
	})
	if err == nil {
		_, err = post(ctx, "http://"+p.addr+"/v1/sql/ksql", body)
	}
	return err
}

func (p polylog) start(ctx context.Context, j *Job) error {
	return p.execute(ctx, j, script("polylog.sql", "sources")+script("polylog.sql", j.query.ID))
}

func (p polylog) drain(ctx context.Context, j *Job) error { return p.execute(ctx, j, "FLUSH;") }

func (p polylog) stop(ctx context.Context, j *Job) error {
	results := "STREAM"
	if j.query.table {
		results = "TABLE"
	}
	return p.execute(ctx, j, "TERMINATE ALL; DROP "+results+" IF EXISTS results DELETE TOPIC; "+
		"DROP STREAM IF EXISTS persons; DROP STREAM IF EXISTS auctions; DROP STREAM IF EXISTS bids; DROP TABLE IF EXISTS side;")
}

// command sends a command to a peer's JVM; see Control.java.
func command(ctx context.Context, addr, name, argument string) error {
	_, err := post(ctx, "http://"+addr+"/"+name, []byte(argument))
	return err
}

// StartKafkaStreams starts a JVM for Kafka Streams applications, and a Polylog binary as its broker.
func StartKafkaStreams(cache, program, dir string) (*peer.Server, error) {
	return peer.KafkaStreams(KafkaStreams).Start(cache, program, dir, files, "Control.java", "streams")
}

// streams is Kafka Streams, at the address of its JVM.
type streams struct{ addr string }

func (s streams) start(ctx context.Context, j *Job) error {
	if err := load.CreateTopic(j.broker, j.topic("results"), partitions, nil); err != nil {
		return err
	}
	return command(ctx, s.addr, "start", j.broker+" "+j.name+" "+j.query.ID)
}

// drain watches the application's offsets, which it commits together with its results.
func (s streams) drain(ctx context.Context, j *Job) error {
	topics, err := j.ownTopics(ctx)
	if err != nil {
		return err
	}
	var inputs []string
	for _, topic := range topics {
		if strings.HasSuffix(topic, "-repartition") {
			inputs = append(inputs, topic)
		}
	}
	for k := range kinds {
		if j.query.reads[k] {
			inputs = append(inputs, j.topic(k.String()))
		}
	}
	for polls := 1; ; polls++ {
		done, err := j.consumed(ctx, inputs)
		if err == nil && polls%100 == 0 {
			err = command(ctx, s.addr, "check", "")
		}
		if done || err != nil {
			return err
		}
		time.Sleep(pollInterval)
	}
}

func (s streams) stop(ctx context.Context, _ *Job) error { return command(ctx, s.addr, "stop", "") }

// StartFlink starts a Flink cluster in one JVM, and a Polylog binary as its broker.
func StartFlink(cache, program, dir string) (*peer.Server, error) {
	var labels strings.Builder
	for key := range int64(sideKeys) {
		labels.WriteString(sideLabel(key) + "\n")
	}
	if err := os.WriteFile(filepath.Join(dir, "side.txt"), []byte(labels.String()), 0o644); err != nil {
		return nil, fmt.Errorf("write Flink's side input: %w", err)
	}
	return peer.Flink(Flink).Start(cache, program, dir, files, "Control.java", "flink")
}

// flink is Flink SQL, at the address of its JVM.
type flink struct{ addr string }

func (f flink) start(ctx context.Context, j *Job) error {
	broker := "'properties.bootstrap.servers' = '" + j.broker + "', "
	sink := broker + "'topic' = '" + j.topic("results") + "', 'value.format' = 'json', 'value.json.encode.decimal-as-plain-number' = 'true', " +
		"'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '" + j.name + "', " +
		"'properties.transaction.timeout.ms' = '600000', 'properties.batch.size' = '262144', 'properties.linger.ms' = '100'"
	statements := strings.NewReplacer(
		"${job}", j.name,
		"${source}", broker+"'connector' = 'kafka', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset', "+
			"'properties.isolation.level' = 'read_committed'",
		"${stream}", "'connector' = 'kafka', "+sink,
		"${table}", "'connector' = 'upsert-kafka', 'key.format' = 'json', "+sink,
	).Replace(script("flink.sql", "sources") + script("flink.sql", j.query.ID))
	if j.live {
		statements = "SET execution.checkpointing.interval = 100ms;" + statements
	}
	if err := load.CreateTopic(j.broker, j.topic("results"), partitions, nil); err != nil {
		return err
	}
	return command(ctx, f.addr, "start", statements)
}

func (f flink) drain(ctx context.Context, j *Job) error {
	return command(ctx, f.addr, "drain", strconv.FormatInt(j.written, 10))
}

func (f flink) stop(ctx context.Context, _ *Job) error { return command(ctx, f.addr, "stop", "") }
