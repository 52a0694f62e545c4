package postgres

import (
	"strings"
	"testing"
)

func TestOutboxRowWithAnImpossibleTopic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)")
	source := w.source("outbox", settings{"transforms": "route", "transforms.route.type": "io.debezium.transforms.outbox.EventRouter"})
	w.must("PUT", "/outbox/config", source)
	w.sql("shop", "INSERT INTO outbox VALUES (0, 'order', 'k', '{}')")
	w.awaitEvents("outbox.event.order", 1)
	w.awaitStatus("outbox", "streaming")

	w.sql("shop", "INSERT INTO outbox SELECT n, CASE n WHEN 6 THEN 'order item' ELSE 'order' END, 'k', '{}' FROM generate_series(1, 7) n")
	w.awaitStatus("outbox", "set errors.tolerance to all")
	w.awaitEvents("outbox.event.order", 6)

	source["errors.tolerance"] = "all"
	w.must("PUT", "/outbox/config", source)
	w.awaitStatus("outbox", `"rejected":1`)
	if last := w.awaitEvents("outbox.event.order", 7)[6]; string(last.Headers[len(last.Headers)-1].Value) != "7" {
		t.Errorf("the last event has the headers %q", last.Headers)
	}
}

func TestForgottenSinkCopiesNumbersExactlyAgain(t *testing.T) {
	t.Parallel()
	const number, document = "12345678901234567890.123456789", `{"a": 12345678901234567890123}`
	w := newWorld(t)
	w.sql("copy", "CREATE TABLE amounts (id int PRIMARY KEY, n numeric, j jsonb)")
	for _, args := range [][]string{{"topic", "create", "amounts"}, {"produce", "amounts"}} {
		if _, errs, code := w.server.CLI(`{"id":1.0,"n":`+number+`,"j":`+document+"}\n", args...); code != 0 {
			t.Fatal(errs)
		}
	}
	sink := w.sink("amounts", settings{
		"value.converter.schemas.enable": "false", "table.name.format": "amounts", "primary.key.mode": "record_value", "primary.key.fields": "id", "delete.enabled": "false",
	})
	for range 2 {
		if answer := w.call("PUT", "/amounts/config", sink); !strings.HasPrefix(answer, "201") || strings.Contains(answer, "warnings") {
			t.Fatal(answer)
		}
		w.awaitRows("copy", "SELECT n || ' ' || j FROM amounts", number+" "+document)
		w.must("DELETE", "/amounts?forget=true", nil)
		w.sql("copy", "DELETE FROM amounts")
	}
}
