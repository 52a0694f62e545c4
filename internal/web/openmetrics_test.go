package web_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/web"
)

func scrapeWith(h http.Handler, path string, header http.Header) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr, r.Host, r.Header = "127.0.0.1:5", "127.0.0.1", header
	h.ServeHTTP(w, r)
	return w
}

// TestOpenMetricsNames holds every page to the rules of OpenMetrics that strict parsers
// enforce: families do not share a name, with or without their suffixes, and each sample has
// a name that its family's type allows.
func TestOpenMetricsNames(t *testing.T) {
	suffixes := map[string][]string{
		"gauge": {""}, "unknown": {""}, "counter": {"_total", "_created"},
		"histogram": {"_bucket", "_count", "_sum", "_created"}, "summary": {"", "_count", "_sum", "_created"},
	}
	h := web.New(busy(t))
	for path := range strings.FieldsSeq("/metrics /metrics/per-object /metrics/kafka /metrics/redpanda " +
		"/metrics/detailed?family=queue_metrics&family=queue_coarse_metrics&family=queue_consumer_count&family=node_metrics") {
		page := scrapeWith(h, path, http.Header{"Accept": {"application/openmetrics-text"}}).Body.String()
		taken, allowed := map[string]bool{}, map[string]bool{}
		for line := range strings.Lines(page) {
			switch words := strings.Fields(strings.Replace(line, "{", " ", 1)); {
			case words[0] != "#" && !allowed[words[0]]:
				t.Errorf("%s: the sample %s does not belong to its family", path, words[0])
			case words[0] == "#" && words[1] == "TYPE":
				clear(allowed)
				names := map[string]bool{words[2]: true}
				for _, suffix := range suffixes[words[3]] {
					names[words[2]+suffix], allowed[words[2]+suffix] = true, true
				}
				for name := range names {
					if taken[name] {
						t.Errorf("%s declares %s twice", path, name)
					}
					taken[name] = true
				}
			}
		}
		if path == "/metrics" && !(taken["go_memstats_alloc_bytes"] && taken["go_memstats_alloc_bytes_total"]) {
			t.Error("a series of the text format is missing")
		}
	}
}

func TestScrapesObeyWeights(t *testing.T) {
	const open, text = "application/openmetrics-text", "text/plain"
	h := web.New(start(t))
	for accept, want := range map[string]string{
		"": text, "*/*": text, open: open, open + ";q=0": text, open + ",*/*": open,
		"text/plain;version=0.0.4;q=1," + open + ";version=1.0.0;q=0.5":                                         text,
		open + "; q=0.2, text/*; q=0.3":                                                                         text,
		open + ";q=0.2,text/plain;q=0.1,*/*":                                                                    open,
		open + ";version=1.0.0;q=0.5," + open + ";version=0.0.1;q=0.2,text/plain;version=0.0.4;q=0.3,*/*;q=0.1": open,
	} {
		if got := scrapeWith(h, "/metrics/kafka", http.Header{"Accept": {accept}}).Header().Get("Content-Type"); !strings.HasPrefix(got, want) {
			t.Errorf("Accept: %s is answered with %s", accept, got)
		}
	}
	for accept, want := range map[string]string{"": "", "gzip": "gzip", "identity, gzip;q=0": "", "br, GZIP;q=0.5": "gzip"} {
		if got := scrapeWith(h, "/metrics/kafka", http.Header{"Accept-Encoding": {accept}}).Header().Get("Content-Encoding"); got != want {
			t.Errorf("Accept-Encoding: %s is answered with %q", accept, got)
		}
	}
}

// All share groups are read in one visit to each shard, and each must get its own progress.
func TestShareGroupsInMetrics(t *testing.T) {
	s := busy(t)
	b := s.Broker()
	for offset := range 5 {
		name := "share-" + strconv.Itoa(offset)
		err := broker.AwaitContext(t.Context(), func(done func(error)) {
			b.Groups.WhileShareGroupEmpty(nil, name, coordinator.CreateGroup, func(finished func(error)) {
				b.ShareGroups.SetShareOffset(nil, name, b.Metadata.Topic("orders").Partitions[0], record.Offset(offset), finished)
			}, done)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	page := scrape(t, s, "/metrics/per-object")
	for offset := range 5 {
		want := fmt.Sprintf(`polylog_group_lag_records{group="share-%d",kind="share",partition="0",topic="orders",vhost="/"} %d`+"\n", offset, 5-offset)
		if strings.Count(page, want) != 1 {
			t.Errorf("the page lacks %s", want)
		}
	}
}
