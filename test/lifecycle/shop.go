//go:build linux

package lifecycle

import (
	_ "embed" // for the queries
	"fmt"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/seaweed"
)

//go:embed shop.sql
var shopSQL string

//go:embed chain.sql
var chainSQL string

// definitions are the commands that create the shop's topics and queues.
var definitions = []string{
	"permission set " + operator + " --configure .* --write .* --read .*",
	"topic create orders --partitions 2",
	"topic create payments --partitions 3",
	"stream create clicks --type kinesis --shards 2",
	"stream create stock",
	"queue create mail_failed --type sqs --set visibility-timeout=3s",
	"queue create mail --type sqs --set visibility-timeout=3s --dead-letter-queue mail_failed --delivery-limit 8",
	"queue create packing_failed",
	"queue create packing --dead-letter-queue packing_failed --delivery-limit 8",
	"sns create notices",
	"sns subscribe notices mail --raw",
	"sns subscribe notices packing --raw",
}

// openShop creates everything that the application needs.
func (w *world) openShop() {
	w.postgres("postgres", "CREATE DATABASE shop")
	w.postgres("postgres", "CREATE DATABASE reports")
	w.postgres("shop", "CREATE TABLE orders (id bigint PRIMARY KEY, region text, cents bigint, placed bigint)")
	w.createTeams()
	for _, command := range definitions {
		w.nodes[0].run("%s", command)
	}
	w.paymentSchema.Store(w.registerPaymentSchema(false))
	w.execute(shopSQL)
	w.nodes[0].limitLocalRetention()
	w.createConnectors()
}

// startChain sends chain.sql as one request, because SET lasts no longer.
func (w *world) startChain() {
	w.change(func() error {
		_, err := w.nodes[0].sql().Execute(chainSQL)
		return err
	})
}

// limitLocalRetention lets old records leave a site's disks, so that checkpoints read from the
// bucket too, and disk use can level off.
func (n *node) limitLocalRetention() {
	for _, topic := range []string{"orders", "payments", "clicks", "stock", "payments_by_order", "sales"} {
		n.run("topic alter %s -c local.retention.ms=30000", topic)
	}
}

func (w *world) createConnectors() {
	n := w.nodes[0]
	n.run(`connector create orders connector.class=PostgresConnector topic.prefix=shop table.include.list=public.orders
		database.hostname=127.0.0.1 database.port=%d database.dbname=shop database.user=%s database.password=%s
		key.converter.schemas.enable=false value.converter.schemas.enable=false transforms=row,topic
		transforms.row.type=ExtractNewRecordState
		transforms.topic.type=RegexRouter transforms.topic.regex=.* transforms.topic.replacement=orders`,
		w.database.Port, pgtest.User, pgtest.Password)

	const avro = "key.converter=ByteArrayConverter value.converter=AvroConverter"
	reports := fmt.Sprintf(`%s connector.class=io.debezium.connector.jdbc.JdbcSinkConnector schema.evolution=basic
		connection.url=jdbc:postgresql://127.0.0.1:%d/reports connection.username=%s connection.password=%s`,
		avro, w.database.Port, pgtest.User, pgtest.Password)
	// These tables have no key, because an upsert would hide a doubled row.
	n.run("connector create rows %s topics=payments_by_order,sales", reports)
	n.run("connector create totals %s topics=revenue insert.mode=upsert primary.key.mode=record_value primary.key.fields=REGION,SINCE", reports)

	// Every checkpoint waits for the open files and reads all others, so a long run gets fewer.
	rotation := min(time.Second+w.options.Soak/360, 30*time.Second)
	n.run(`connector create lake %s connector.class=S3SinkConnector topics=sales flush.size=1000 rotate.schedule.interval.ms=%d
		format.class=io.confluent.connect.s3.format.parquet.ParquetFormat
		store.url=%s s3.bucket.name=%s topics.dir=%s aws.access.key.id=%s aws.secret.access.key=%s`,
		avro, rotation.Milliseconds(), w.bucket.endpoint, seaweed.Bucket, w.bucket.lake(), seaweed.AccessKey, seaweed.SecretKey)
}

func (w *world) postgres(database, sql string) {
	w.Helper()
	_, err := w.database.Query(w.Context(), database, sql)
	w.check(err)
}

// execute runs SQL statements one by one. A semicolon may only end a statement.
func (w *world) execute(script string) {
	w.Helper()
	for statement := range strings.SplitAfterSeq(script, ";") {
		if strings.TrimSpace(statement) != "" {
			w.change(func() error {
				_, err := w.nodes[0].sql().Execute(statement)
				return err
			})
		}
	}
}

// queryOf describes the query that writes a stream or table, with its status.
func (w *world) queryOf(sink string) (ksqltypes.Query, error) {
	answers, err := w.nodes[0].sql().Execute("DESCRIBE " + sink + " EXTENDED;")
	if err != nil {
		return ksqltypes.Query{}, err
	}
	queries := answers[0].SourceDescription.WriteQueries
	if len(queries) != 1 || queries[0].Status == nil {
		return ksqltypes.Query{}, fmt.Errorf("%s is written by %+v, not by one query with a status", sink, queries)
	}
	return queries[0], nil
}
