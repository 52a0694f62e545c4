package httpsink

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/signature"
	"github.com/polylog-mq/polylog/internal/testkit/sinktest"
)

// send runs the task against an endpoint whose handler is called for one request at a time.
func send(t *testing.T, task *sinktest.Task, settings map[string]string, handle func(w http.ResponseWriter, r *http.Request, body string)) {
	t.Helper()
	var mu sync.Mutex
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		handle(w, r, string(body))
	}))
	defer endpoint.Close()
	all := map[string]string{"url": endpoint.URL + "/in?token=hidden"}
	maps.Copy(all, settings)
	c, err := sinktest.Connector(t, Class(), all)
	if err == nil {
		err = task.Run(t.Context(), c)
	}
	if problems := strings.Join(task.Problems, "\n"); err != nil || strings.Contains(problems, "hidden") {
		t.Fatalf("%v, after %s", err, problems)
	}
}

func bytesOf(text string) data.Datum { return data.Datum{Value: data.Bytes([]byte(text))} }

func TestRequest(t *testing.T) {
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZg=="
	task := sinktest.NewTask(1)
	task.Legacy = true
	task.Add(0, plugin.Record{Key: bytesOf("é\r\nX: y"), Value: bytesOf(`{"a": 1}`)})
	var got http.Header
	send(t, task, map[string]string{"signing.secret": secret, "header.authorization": "Bearer x"},
		func(_ http.ResponseWriter, r *http.Request, body string) {
			got = r.Header
			if body != `{"a": 1}` || r.URL.String() != "/in?token=hidden" {
				t.Errorf("%s: %s", r.URL, body)
			}
		})
	key, _ := signature.ParseKey(secret)
	const id = "rec_01000000000000000000000000000000_0_0"
	for name, want := range map[string]string{
		"Content-Type": jsonType, "Authorization": "Bearer x", "Idempotency-Key": id, "Webhook-Id": id, "Polylog-Key": "%C3%A9%0D%0AX:%20y",
		signature.Header: key.Sign(id, got.Get(signature.TimestampHeader), []byte(`{"a": 1}`)),
	} {
		if got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got.Get(name), want)
		}
	}
}

func TestFormatRecords(t *testing.T) {
	task := sinktest.NewTask(1)
	task.Legacy = true
	task.Add(0, plugin.Record{
		Timestamp: 7,
		Key:       bytesOf("\xff"),
		Value:     bytesOf("[1]"),
		Headers:   []plugin.Header{{Name: `"`, Datum: bytesOf("[1")}},
	})
	task.Add(0, plugin.Record{})
	var bodies []string
	send(t, task, map[string]string{"format": "records", "batch.size": "5"}, func(_ http.ResponseWriter, _ *http.Request, body string) {
		bodies = append(bodies, strings.ReplaceAll(body, "01000000000000000000000000000000", "ID"))
	})
	want := `[{"id":"rec_ID_0_0","topic":"t","partition":0,"offset":0,"timestamp":7,"key_base64":"/w==","value":[1],"headers":[{"name":"\"","value":"[1"}]},` +
		`{"id":"rec_ID_0_1","topic":"t","partition":0,"offset":1,"timestamp":0,"key":null,"value":null,"headers":[]}]`
	if !slices.Equal(bodies, []string{want}) {
		t.Fatal(bodies)
	}
}

// TestAnswers gives one answer, twice, to the second of three records.
func TestAnswers(t *testing.T) {
	for status, retried := range map[int]bool{
		307: true,
		401: true,
		403: true,
		404: true,
		408: true,
		425: true,
		429: true,
		409: false,
		500: true,
		0:   true,
		400: false,
		422: false,
	} {
		task := sinktest.NewTask(1)
		for n := range 3 {
			task.Add(0, plugin.Record{Value: bytesOf(fmt.Sprint(n))})
		}
		var seen string
		send(t, task, nil, func(w http.ResponseWriter, _ *http.Request, body string) {
			seen += body
			if body != "1" || strings.Count(seen, "1") > 2 {
				return
			} else if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(status)
		})
		want, rejected := "01112", []int64(nil)
		if !retried {
			want, rejected = "012", []int64{1}
		}
		healthy := task.Problems[len(task.Problems)-1] == ""
		if seen != want || !slices.Equal(task.Rejected[0], rejected) ||
			task.Committed[0].Offset != 3 || !healthy || len(task.Problems) > 1 != retried {
			t.Errorf("%d: sent %s, rejected %v, position %d, problems %q", status, seen, task.Rejected, task.Committed[0].Offset, task.Problems)
		}
	}
}

func TestRetryAfterHoldsOnePartition(t *testing.T) {
	task := sinktest.NewTask(2)
	task.Add(0, plugin.Record{Value: bytesOf("held")})
	for range 2 * pollRecords {
		task.Add(1, plugin.Record{Value: bytesOf("free")})
	}
	began, times := task.Time, map[string]time.Duration{}
	send(t, task, map[string]string{"format": "records", "batch.size": "500"}, func(w http.ResponseWriter, _ *http.Request, body string) {
		kind := body[strings.LastIndex(body, `"value":"`)+9:][:4]
		if _, again := times[kind]; kind == "held" && !again {
			w.Header().Set("Retry-After", "120")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		times[kind] = task.Time.Sub(began)
	})
	if times["free"] != 0 || times["held"] != 2*time.Minute {
		t.Fatalf("the last requests were sent at the virtual times %v", times)
	}
}

func TestRefusedBatchIsHalved(t *testing.T) {
	task := sinktest.NewTask(1)
	for n := range 100 {
		task.Add(0, plugin.Record{Value: bytesOf(map[bool]string{true: "bad", false: "good"}[n == 17 || n == 18 || n == 99])})
	}
	var accepted []int64
	send(t, task, map[string]string{"format": "records", "batch.size": "30"}, func(w http.ResponseWriter, _ *http.Request, body string) {
		var records []struct{ Offset int64 }
		if json.Unmarshal([]byte(body), &records) != nil || strings.Contains(body, `"bad"`) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		for _, r := range records {
			accepted = append(accepted, r.Offset)
		}
	})
	if len(accepted) != 97 || !slices.IsSorted(accepted) ||
		!slices.Equal(task.Rejected[0], []int64{17, 18, 99}) || task.Committed[0].Offset != 100 {
		t.Fatalf("accepted %v, rejected %v", accepted, task.Rejected)
	}
}

func TestRefusedSettings(t *testing.T) {
	for _, c := range [][2]string{
		{"url", "ftp://host"},
		{"url", "http://user:password@host"},
		{"url", "http:///path"},
		{"batch.size", "2"},
		{"signing.secret", "short"},
		{"header.a b", "x"},
		{"header.host", "x"},
		{"header.X", "a\r\nY: b"},
	} {
		settings := map[string]string{"url": "http://127.0.0.1"}
		settings[c[0]] = c[1]
		if _, err := sinktest.Connector(t, Class(), settings); err == nil || !strings.HasPrefix(err.Error(), c[0]+": ") {
			t.Errorf("%q: %v", c, err)
		}
	}
}

// An endpoint answers 409 while it still works on the request whose answer the sink has not waited for.
func TestConflictAfterNoAnswer(t *testing.T) {
	task := sinktest.NewTask(1)
	task.Add(0, plugin.Record{Value: bytesOf("a")})
	task.Add(0, plugin.Record{Value: bytesOf("b")})
	var seen string
	send(t, task, nil, func(w http.ResponseWriter, _ *http.Request, body string) {
		seen += body
		if seen == "a" {
			panic(http.ErrAbortHandler)
		} else if seen != "aaaa" {
			w.WriteHeader(http.StatusConflict)
		}
	})
	if seen != "aaaab" || !slices.Equal(task.Rejected[0], []int64{1}) {
		t.Errorf("sent %s, rejected %v", seen, task.Rejected)
	}
}
