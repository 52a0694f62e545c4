package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stopSink returns once only the given number of other sinks are connected, each with one connection.
func (w *world) stopSink(name string, others int) {
	w.Helper()
	w.must("PUT", "/"+name+"/stop", nil)
	w.awaitRows("copy", "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'polylog sink'", fmt.Sprint(others))
}

// setOffset moves a stopped sink in partition 0 of a topic.
func (w *world) setOffset(sink, topic string, offset int) {
	w.Helper()
	type object = map[string]any
	w.must("PATCH", "/"+sink+"/offsets", object{
		"offsets": []object{{"partition": object{"kafka_topic": topic, "kafka_partition": 0}, "offset": object{"kafka_offset": offset}}},
	})
}

func TestOneSinkForEachTable(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const tables = `CREATE TABLE customers (id int PRIMARY KEY); CREATE TABLE %s (id int PRIMARY KEY, up int REFERENCES customers ON DELETE CASCADE);
		CREATE TABLE lines (id int PRIMARY KEY, up int REFERENCES %[1]s ON DELETE CASCADE);`
	w.sql("shop", fmt.Sprintf(tables, "orders")+"INSERT INTO customers VALUES (1), (2), (3); INSERT INTO orders VALUES (1, 1); INSERT INTO lines VALUES (1, 1)")
	// No topic has the name of the copy's orders, and no sink writes the notes.
	w.sql("copy", fmt.Sprintf(tables, "purchases")+"CREATE TABLE notes (up int REFERENCES customers ON DELETE CASCADE)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.must("PUT", "/customers/config", w.sink("shop.public.customers", settings{"table.name.format": "customers"}))
	w.awaitCopies("customers")
	w.sql("copy", "INSERT INTO notes VALUES (1), (3)")
	w.sql("shop", "DELETE FROM customers WHERE id = 3") // the sink describes its table before the others begin
	w.awaitRows("copy", "TABLE notes", "1")
	w.must("PUT", "/orders/config", w.sink("shop.public.orders", settings{"table.name.format": "purchases"}))
	w.must("PUT", "/lines/config", w.sink("shop.public.lines", settings{"table.name.format": "lines"}))
	w.awaitCopies("lines")

	w.stopSink("orders", 2)
	w.sql("shop", "UPDATE orders SET up = 2; DELETE FROM customers WHERE id = 1")
	w.awaitStatus("customers", `would cascade to rows of \"public\".\"purchases\", which another sink`)
	w.must("PUT", "/orders/resume", nil)
	w.awaitCopies("customers", "lines")
	w.awaitRows("copy", "TABLE purchases", "1|2")
	w.awaitRows("copy", "TABLE notes", "")
	w.awaitStatus("customers", `"healthy":true`)

	// The lines' sink is ahead, so an order that is deleted and inserted again already has its new line.
	w.stopSink("orders", 2)
	w.sql("shop", "DELETE FROM orders; INSERT INTO orders VALUES (1, NULL); INSERT INTO lines VALUES (2, 1)")
	w.awaitCopies("lines")
	w.awaitEvents("shop.public.orders", 5)
	w.sql("copy", "UPDATE polylog_offsets SET tables = NULL") // as an earlier release leaves it
	w.must("PUT", "/orders/resume", nil)
	w.awaitRows("copy", "TABLE purchases", "1|")
	w.awaitCopies("lines")
}

// The customers' sink may read neither the notes, which no sink writes, nor the orders, nor at first the other sink's offsets.
func TestCascadeThatTheSinkCannotSee(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.both("CREATE TABLE customers (id int PRIMARY KEY); CREATE TABLE orders (id int PRIMARY KEY, up int REFERENCES customers ON DELETE CASCADE)")
	w.sql("shop", "INSERT INTO customers SELECT generate_series(1, 9); INSERT INTO orders VALUES (1, 9)")
	w.sql("copy", `CREATE TABLE notes (up int REFERENCES customers ON DELETE CASCADE); CREATE ROLE loader LOGIN PASSWORD 'secret'; GRANT ALL ON customers TO loader;
		CREATE ROLE other LOGIN PASSWORD 'secret'; GRANT ALL ON orders TO other; CREATE SCHEMA AUTHORIZATION loader; CREATE SCHEMA AUTHORIZATION other`)
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.must("PUT", "/customers/config", w.sink("shop.public.customers", settings{"connection.username": "loader"}))
	w.awaitCopies("customers")
	remove := func(id int) {
		w.Helper()
		w.sql("shop", fmt.Sprint("DELETE FROM customers WHERE id = ", id))
		w.awaitCopies("customers")
		w.awaitStatus("customers", `"lag":0`)
	}
	afterGrant := func(sql string) {
		w.Helper()
		w.sql("copy", sql)
		w.must("POST", "/customers/restart", nil)
		w.awaitStatus("customers", `"healthy":true`)
	}
	remove(1)
	w.awaitStatus("customers", `"healthy":true`)

	w.must("PUT", "/orders/config", w.sink("shop.public.orders", settings{"connection.username": "other"}))
	w.awaitCopies("orders")
	remove(2)
	w.awaitStatus("customers", `may not read \"other\".\"polylog_offsets\"`)

	// The sink describes its table while the offsets do not name the orders yet.
	afterGrant("GRANT USAGE ON SCHEMA other TO loader; GRANT SELECT ON other.polylog_offsets TO loader")
	w.sql("copy", "UPDATE other.polylog_offsets SET tables = '{}'")
	remove(3)
	w.awaitStatus("customers", `"healthy":true`)
	w.sql("shop", "INSERT INTO orders VALUES (2, 9)")
	w.awaitCopies("orders")
	remove(4)
	w.awaitStatus("customers", `may not read \"public\".\"orders\"`)

	afterGrant("GRANT SELECT ON orders TO loader")
	remove(5)
	w.awaitStatus("customers", `"healthy":true`)
}

func TestDefaultsChangeInABacklog(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, converter := range []string{"JsonConverter", "AvroConverter"} {
		name := strings.ToLower(converter)
		w.sql("shop", fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v int); INSERT INTO %[1]s SELECT generate_series(1, 8)", name))
		run := func(sql string, events int) {
			w.sql("shop", strings.ReplaceAll(sql, "$t", name))
			w.awaitEvents("^"+name+`\.public`, events)
		}
		w.must("PUT", "/"+name+"/config", w.source(name, settings{"table.include.list": "public." + name, "value.converter": converter}))
		sink := w.sink(name+".public."+name, settings{"schema.evolution": "basic", "value.converter": converter})
		w.must("PUT", "/"+name+"sink/config", sink)
		w.awaitCopies(name)
		w.stopSink(name+"sink", 0)
		run("ALTER TABLE $t ADD land text NOT NULL DEFAULT 'NO', ADD status text, ADD since date DEFAULT '2020-01-02'; UPDATE $t SET v = 1 WHERE id = 1", 9)

		// Neither the catalog nor the source's memory has the old rows' values any more.
		w.sql("shop", "VACUUM FULL "+name)
		w.connector("restart", name)
		run(`ALTER TABLE $t ALTER land SET DEFAULT 'SE', ALTER status SET DEFAULT 'new', ALTER since DROP DEFAULT;
			INSERT INTO $t VALUES (9); UPDATE $t SET v = 2 WHERE id = 1`, 11)

		// The sink meets a later event first, as it may with several partitions.
		w.setOffset(name+"sink", sink["topics"], 9)
		w.must("PUT", "/"+name+"sink/resume", nil)
		w.awaitCopies(name)

		// A sink that creates its table from a later event then gets rows that lack the columns.
		w.stopSink(name+"sink", 0)
		w.sql("copy", "DROP TABLE "+name)
		for _, offset := range []int{9, 0} {
			w.setOffset(name+"sink", sink["topics"], offset)
			w.must("PUT", "/"+name+"sink/resume", nil)
			w.awaitRows("copy", "SELECT next_offset FROM polylog_offsets WHERE connector = '"+name+"sink'", "11")
			w.stopSink(name+"sink", 0)
		}
		w.awaitCopies(name)
	}
}

// growTopic gives a topic more partitions.
func (w *world) growTopic(name string, count int32) {
	w.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(w.server.Kafka()))
	w.check(err)
	defer client.Close()
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: count}}
	answer, err := grow.RequestWith(w.Context(), client)
	w.check(err)
	if answer.Topics[0].ErrorCode != 0 {
		w.Fatalf("growing %s: %+v", name, answer.Topics[0])
	}
}

func TestPartitionsAreAddedInABacklog(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "--data-shards", "3")
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT generate_series(1, 50), 0")
	w.must("PUT", "/source/config", w.source("shop", settings{"topic.creation.default.partitions": "2"}))
	w.startSinkOfAllWith(settings{"batch.size": "20"})
	w.awaitCopies("t")
	w.stopSink("sink", 0)
	w.sql("shop", strings.Repeat("UPDATE t SET v = v + 1;", 5))
	w.awaitEvents("shop.public.t", 300)
	w.growTopic("shop.public.t", 5)
	w.whilePaused("UPDATE t SET v = 99", "DELETE FROM t WHERE id > 40")
	w.awaitEvents("shop.public.t", 370)
	w.must("PUT", "/sink/resume", nil)
	w.awaitStatus("sink", `"lag":0`)
	w.awaitCopies("t")
	w.awaitStatus("sink", `"healthy":true`)
	w.stopSink("sink", 0)

	// A sink that has not seen the topic grow reads the new partitions from the start. Here it has finished them.
	w.must("PUT", "/late/config", w.sink("shop.public.t", settings{"table.name.format": "late", "schema.evolution": "basic"}))
	w.awaitStatus("late", `"lag":0`)
	w.stopSink("late", 0)
	w.setOffset("late", "shop.public.t", 0)
	w.must("PUT", "/late/resume", nil)
	w.awaitStatus("late", `partitions were added to \"shop.public.t\"`)
	w.awaitStatus("late", `"lag":0`)
	w.awaitStatus("late", `"healthy":false`)
	w.connector("restart", "late")
	w.awaitStatus("late", `"healthy":true`)
}

func TestWideningAKeyMovesRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("t")
	w.must("PUT", "/source/config", w.source("shop", settings{"topic.creation.default.partitions": "4"}))
	w.awaitEvents("shop.public.t", 1)
	w.sql("shop", "ALTER TABLE t ADD note text; UPDATE t SET v = 1")
	w.awaitEvents("shop.public.t", 2)
	w.awaitStatus("source", `"healthy":true`)
	w.sql("shop", "ALTER TABLE t ALTER id TYPE bigint; UPDATE t SET v = 2")
	w.awaitStatus("source", "moves its rows to other partitions")
	w.awaitStatus("source", `"healthy":false`)
}

func TestAdviceForANarrowColumn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("copy", "CREATE TABLE t (id int PRIMARY KEY, n int)")
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, n numeric(4, 2)); INSERT INTO t VALUES (1, 2.5)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.startSinkOfAll()
	w.awaitStatus("sink", "widen the column")
	w.awaitStatus("sink", "FAILED")
	if status := w.call("GET", "/sink/status", nil); strings.Contains(status, "errors.tolerance") {
		t.Errorf("the status advises skipping the row: %s", status)
	}
	w.sql("copy", "ALTER TABLE t ALTER n TYPE numeric(4, 2)")
	w.connector("restart", "sink")
	w.awaitCopies("t")
}
