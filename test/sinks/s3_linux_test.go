package sinks

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/duckdb"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/seaweed"
)

// orderSchema is in the form of Connect's JSON converter.
const orderSchema = `{"type":"struct","fields":[
	{"field":"n","type":"int64"},
	{"field":"region","type":"string"},
	{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"at","type":"int64","name":"org.apache.kafka.connect.data.Timestamp"},
	{"field":"lines","type":"array","items":{"type":"struct","optional":true,"fields":[{"field":"sku","type":"string"},{"field":"kg","type":"float"}]}},
	{"field":"tags","type":"map","optional":true,"keys":{"type":"string"},"values":{"type":"boolean"}}]}`

func order(n int) newRecord {
	return newRecord{
		Key: fmt.Sprint(n),
		Value: json.RawMessage(fmt.Sprintf(`{"schema":%s,"payload":{"n":%d,"region":%q,"price":"+y4=","at":86400000,
		"lines":[{"sku":"é","kg":0.5},null],"tags":{"new":true}}}`, orderSchema, n, []string{"eu", "a/b c", "日本"}[n%3])),
	}
}

func s3Sink(endpoint string, more map[string]string) map[string]string {
	config := map[string]string{
		"connector.class":             "io.confluent.connect.s3.S3SinkConnector",
		"topics":                      "orders",
		"flush.size":                  "70",
		"rotate.schedule.interval.ms": "300",
		"format.class":                "io.confluent.connect.s3.format.json.JsonFormat",
		"s3.bucket.name":              seaweed.Bucket,
		"store.url":                   endpoint,
		"aws.access.key.id":           seaweed.AccessKey,
		"aws.secret.access.key":       seaweed.SecretKey,
		"key.converter":               "org.apache.kafka.connect.storage.StringConverter",
	}
	maps.Copy(config, more)
	return config
}

// TestS3 kills the server between an upload and its answer, while the clock closes files. DuckDB reads
// what SeaweedFS then holds.
func TestS3(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("duckdb"); err != nil {
		harness.Missing(t, "the program duckdb is not on PATH; .ci/install shows how to install it")
	}
	address, s := seaweed.Start(t), start(t)
	// While armed has a token, the next upload takes it and holds its answer back until the kill.
	armed, uploaded, killed := make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method == http.MethodPut && r.StatusCode == http.StatusOK {
			select {
			case <-armed:
				uploaded <- struct{}{}
				select {
				case <-killed:
				case <-t.Context().Done():
				}
			default:
			}
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)

	s.cli("topic", "create", "orders", "--partitions", "3")
	wrong, _ := json.Marshal(s3Sink(front.URL, map[string]string{"aws.secret.access.key": "wrong"}))
	status, answer := s.call("PUT", "/v1/connect/connectors/lines/config", wrong)
	if status != http.StatusBadRequest || !strings.Contains(answer, "denied") {
		t.Fatalf("with a wrong key: %d %s", status, answer)
	}
	s.connector("lines", s3Sink(front.URL, map[string]string{"topics.dir": "lines", "s3.compression.type": "gzip"}))
	s.connector("columns", s3Sink(front.URL, map[string]string{
		"topics.dir": "columns", "format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat",
		"partitioner.class": "io.confluent.connect.storage.partitioner.FieldPartitioner", "partition.field.name": "region",
	}))
	total := 0
	for range 5 {
		var records []newRecord
		for ; len(records) < 300; total++ {
			records = append(records, order(total))
		}
		armed <- struct{}{}
		s.must("POST", "/v1/topics/orders/records", records)
		harness.Eventually(t, func() error {
			if len(uploaded) == 0 {
				return fmt.Errorf("nothing is uploaded: %s", s.must("GET", "/v1/connect/connectors?expand=status", nil))
			}
			return nil
		})
		<-uploaded
		s.Kill()
		killed <- struct{}{}
		s.Restart()
	}
	for _, name := range []string{"lines", "columns"} { // from then on, the bucket must have every record
		s.await("/v1/connect/connectors/"+name+"/status", `"healthy":true`, `"lag":0,`)
	}
	const rewound = "/v1/connect/connectors/columns"
	s.must("PUT", rewound+"/stop", nil)
	s.must("DELETE", rewound+"/offsets", nil)
	s.cli("connector", "alter", "columns", "flush.size=50", "partition.field.name=region,region")
	s.must("PUT", rewound+"/resume", nil)
	s.await(rewound+"/status", `"state":"FAILED"`, "which would be repeated")
	readWithDuckDB(t, address, total)
}

func readWithDuckDB(t *testing.T, address string, total int) {
	const (
		lines   = `read_json('lines/orders/partition=*/*.json.gz')`
		columns = `read_parquet('columns/orders/*/*.snappy.parquet', hive_partitioning = true)`
	)
	dir := t.TempDir()
	if _, err := seaweed.Download(t.Context(), address, "", dir); err != nil {
		t.Fatal(err)
	}
	for _, files := range []string{lines, columns} {
		if got := duckDB(dir, "SELECT count(*), count(DISTINCT n) FROM "+files); got != fmt.Sprint(total, "|", total) {
			t.Errorf("%s has %s rows and different records, of %d", files, got, total)
		}
	}
	got := duckDB(dir, `SELECT region, price, typeof(price), epoch("at"), lines, tags FROM `+columns+" WHERE n = 1")
	if want := "a/b c|-12.34|DECIMAL(38,2)|86400.0|[{'sku': é, 'kg': 0.5}, NULL]|{new=true}"; got != want {
		t.Errorf("DuckDB reads %s, want %s", got, want)
	}
}

// duckDB returns a query's result, or its error message.
func duckDB(dir, query string) string {
	out, err := duckdb.Run(dir, query)
	if err != nil {
		return err.Error()
	}
	return out
}
