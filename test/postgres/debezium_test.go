package postgres

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

var jars = flag.String("debezium", "", "a folder with the jars of testdata/pom.xml; see make debezium")

// differences match "TOPIC OP FIELD" where the two may differ. The guide lists them.
var differences = regexp.MustCompile(strings.Join([]string{
	// Clocks, versions and the positions of two slots.
	` value\.payload\.(ts_.s|source\.version)$`, ` r value\.payload\.source\.(ts_.s|lsn|txId|sequence|snapshot)$`, `source\.sequence$`,
	// Debezium's snapshot has generated columns, and its stream does not.
	`\.computed r .*twice`,
	// Debezium streams the type name as null, and cannot write the placeholder in Base64.
	`\.texts c value\.payload\.after\.label$`, `^connect\.public\.toasted u value\.payload\.after\.raw$`,
	// Geometric types other than point are text, and an array of an enum may hold null.
	`\.area\b`, `\.feelings\.items\.optional$`,
	// Debezium names every envelope of the outbox after the first route that it has seen.
	`^enveloped\.customer  value\.schema\.name$`,
}, "|"))

// Debezium and Polylog read one database, each with all cases of testdata/cases.json.
func TestBesideDebezium(t *testing.T) {
	if *jars == "" {
		t.Skip("make debezium runs this test")
	}
	w, theirs := newWorld(t), harness.Start(t)
	w.sql("shop", w.file("testdata/before.sql"))
	var cases map[string]settings
	w.check(json.Unmarshal([]byte(w.file("testdata/cases.json")), &cases))
	w.startDebezium(theirs, cases)
	for name, more := range cases {
		// Connect's defaults, which differ from ours.
		config := settings{"key.converter.replace.null.with.default": "true", "value.converter.replace.null.with.default": "true"}
		if strings.HasSuffix(more["transforms.t.type"], "ExtractNewRecordState") {
			config["transforms.t.replace.null.with.default"] = "true"
		}
		maps.Copy(config, more)
		w.must("PUT", "/"+name+"/config", w.source(name, config))
	}
	w.awaitRows("shop", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", fmt.Sprint(2*len(cases)))
	w.change()
	want := read(t, theirs, ".*", w.complete)
	got := read(t, w.server, ".*", w.complete)
	fields := 0
	for _, topic := range slices.Sorted(maps.Keys(want)) {
		if len(got[topic]) != len(want[topic]) {
			t.Errorf("%s has %d records, and Debezium's %d", topic, len(got[topic]), len(want[topic]))
			continue
		}
		for i := range want[topic] {
			a, b := flatten(got[topic][i]), flatten(want[topic][i])
			all := maps.Clone(a)
			maps.Copy(all, b)
			for path := range all {
				where := fmt.Sprint(topic, " ", strings.Trim(b["value.payload.op"], `"`), " ", path)
				fields++
				if a[path] != b[path] && !differences.MatchString(where) {
					t.Errorf("%s, record %d: %.80s, and Debezium's %.80s", where, i, a[path], b[path])
				}
			}
		}
	}
	t.Logf("compared %d fields in %d topics", fields, len(want))
}

// complete returns an error until the topics have as many records as testdata/records.txt says.
func (w *world) complete(topics map[string][]*kgo.Record) error {
	for line := range strings.Lines(w.file("testdata/records.txt")) {
		var topic string
		var count int
		fmt.Sscan(line, &count, &topic)
		if len(topics[topic]) < count {
			return fmt.Errorf("%s has %d of %d records: %s", topic, len(topics[topic]), count, w.call("GET", "?expand=status", nil))
		}
	}
	return nil
}

// startDebezium runs Debezium with a source for each case.
func (w *world) startDebezium(broker *harness.Server, cases map[string]settings) {
	configs := map[string]settings{}
	for name, more := range cases {
		configs[name] = w.source(name, more)
		maps.Copy(configs[name], settings{
			"slot.name":                "debezium_" + name,
			"publication.name":         "debezium_" + name,
			"extended.headers.enabled": "false",
		})
	}
	w.startWorker(broker, *jars, configs)
}

// startWorker runs a Kafka Connect worker with connectors until the test ends, and returns the URL of its API.
func (w *world) startWorker(broker *harness.Server, jars string, configs map[string]settings) string {
	dir, url := w.TempDir(), "http://"+harness.Reserve(w)
	const converter = ".converter=org.apache.kafka.connect.json.JsonConverter\n"
	files := map[string][]byte{"0.properties": []byte("bootstrap.servers=" + broker.Kafka() + "\nlisteners=" + url +
		"\noffset.storage.file.filename=offsets\nplugin.discovery=service_load\nkey" + converter + "value" + converter)}
	for name, config := range configs {
		files[name+".json"], _ = json.Marshal(map[string]any{"name": name, "config": config})
	}
	for name, text := range files {
		w.check(os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	worker := exec.Command("java", "-XX:TieredStopAtLevel=1", "-Duser.timezone=UTC",
		"-cp", filepath.Join(jars, "*"), "org.apache.kafka.connect.cli.ConnectStandalone")
	worker.Args, worker.Dir = append(worker.Args, slices.Sorted(maps.Keys(files))...), dir
	worker.Stdout, worker.Stderr = w.Output(), w.Output()
	w.check(worker.Start())
	w.Cleanup(func() {
		worker.Process.Kill()
		worker.Wait()
	})
	return url
}

// flatten returns the leaves of a record's key, value and headers by their paths.
func flatten(r *kgo.Record) map[string]string {
	leaves := map[string]string{}
	var visit func(path string, raw json.RawMessage)
	visit = func(path string, raw json.RawMessage) {
		var object map[string]json.RawMessage
		var items []json.RawMessage
		var text string
		switch {
		case json.Unmarshal(raw, &object) == nil && len(object) > 0:
			for name, value := range object {
				visit(path+"."+name, value)
			}
		case json.Unmarshal(raw, &items) == nil && len(items) > 0:
			for i, item := range items {
				named := struct{ Field string }{fmt.Sprint(i)}
				_ = json.Unmarshal(item, &named) // the fields of a schema go by their names
				visit(path+"."+named.Field, item)
			}
		case len(raw) > 0 && raw[0] == '"' && json.Unmarshal(raw, &text) == nil:
			leaves[path] = fmt.Sprintf("%q", text)
		default:
			leaves[path] = string(raw)
		}
	}
	visit("key", r.Key)
	// Connect's converter writes a null that has a schema as a document, and ours as a tombstone.
	if strings.HasSuffix(string(r.Value), `},"payload":null}`) {
		r.Value = nil
	}
	visit("value", r.Value)
	for _, h := range r.Headers {
		visit("header."+h.Key, h.Value)
	}
	return leaves
}
