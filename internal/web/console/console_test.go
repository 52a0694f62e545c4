package console_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	"github.com/polylog-mq/polylog/internal/web/console"
)

// world is a server that keeps its data in memory, and a browser without scripts.
type world struct {
	t    *testing.T
	s    *server.Server
	c    *console.Manual
	http http.Client
	base string
	// host is the Host header. A non-local name requires a login.
	host string
}

func start(t *testing.T, configure ...func(*config.Config)) *world {
	t.Helper()
	o := config.Default()
	o.Data.Dir = "data"
	o.Data.Shards = 2
	o.Kafka.Listen = "127.0.0.1:0"
	o.AMQP.Listen = "127.0.0.1:0"
	o.HTTP.Listen = "127.0.0.1:0"
	o.AWS.Listen = ""
	o.Redis.Listen, o.Registry.Listen, o.SQL.Listen = "", "", ""
	for _, change := range configure {
		change(&o)
	}
	s, err := server.Start(t.Context(), server.Options{Config: o, Logger: testlog.New(t), Version: "v1", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	c := console.NewManual(s)
	front := httptest.NewServer(c.Handler())
	t.Cleanup(front.Close)
	t.Cleanup(s.Stop)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &world{t: t, s: s, c: c, base: front.URL + "/", http: http.Client{Jar: jar}}
}

// ask makes a request and follows redirects.
func (w *world) ask(method, path string, form url.Values) (status int, page string) {
	w.t.Helper()
	r, err := http.NewRequestWithContext(w.t.Context(), method, w.base+path, strings.NewReader(form.Encode()))
	if err != nil {
		w.t.Fatal(err)
	}
	r.Host = w.host
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	client := w.http
	client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		r.Host = w.host
		return nil
	}
	a, err := client.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer a.Body.Close()
	body, err := io.ReadAll(a.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	policy := a.Header.Get("Content-Security-Policy")
	if !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		w.t.Errorf("%s: the policy is %q", path, policy)
	}
	return a.StatusCode, string(body)
}

// see gets a page, which must contain the given texts.
func (w *world) see(path string, texts ...string) string {
	w.t.Helper()
	status, page := w.ask(http.MethodGet, path, nil)
	w.holds(path, status, page, texts)
	return page
}

// do posts a form. The resulting page must contain the given texts.
func (w *world) do(path string, form url.Values, texts ...string) string {
	w.t.Helper()
	status, page := w.ask(http.MethodPost, path, form)
	w.holds(path, status, page, texts)
	return page
}

func (w *world) holds(path string, status int, page string, texts []string) {
	w.t.Helper()
	if status != http.StatusOK {
		w.t.Errorf("%s: status %d", path, status)
	}
	for _, text := range texts {
		if !strings.Contains(page, text) {
			w.t.Errorf("%s has no %q:\n%.6000s", path, text, page)
		}
	}
}

// refused makes a request that must be answered with a status.
func (w *world) refused(method, path string, form url.Values, want int, text string) {
	w.t.Helper()
	if status, page := w.ask(method, path, form); status != want || !strings.Contains(page, text) {
		w.t.Errorf("%s %s: status %d, want %d with %q\n%.3000s", method, path, status, want, text, page)
	}
}

// queue declares a queue. The second argument names its dead-letter queue, or is "" for no
// dead-letter target.
func (w *world) queue(name, dead string) *queues.Queue {
	w.t.Helper()
	s := queues.DefaultQueueSettings()
	s.DeadLetter, s.DeadLetterKey = dead != "", dead
	q, err := broker.AwaitValueContext(w.t.Context(), func(done func(*queues.Queue, error)) {
		w.s.Broker().DeclareQueue(nil, &broker.QueueSpec{Tenant: "/", Name: name, Durable: true, Settings: s},
			func(q *queues.Queue, _ bool, err error) { done(q, err) })
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return q
}

// send publishes a message with headers, given as names and values.
func (w *world) send(q *queues.Queue, value string, headers ...string) {
	w.t.Helper()
	rec := record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		rec.Headers.Add(headers[i], []byte(headers[i+1]))
	}
	_, err := ops.SendRecord(w.t.Context(), w.s.Broker(), q, &rec)
	if err != nil {
		w.t.Fatal(err)
	}
}

// kill takes the next n messages of a queue and rejects them, and waits until they are dead
// letters.
func (w *world) kill(q *queues.Queue, n int) {
	w.t.Helper()
	b := w.s.Broker()
	session := b.Queues.OpenSession()
	defer session.Close(nil)
	for range n {
		lease, err := broker.AwaitValueContext(w.t.Context(), func(done func(queues.LeaseID, error)) {
			q.Get(session, false, nil, func(d *queues.Delivery, _ int64, ok bool, err error) {
				if !ok {
					done(queues.LeaseID{}, fmt.Errorf("nothing to get: %w", err))
					return
				}
				done(d.Lease, err)
			})
		})
		if err == nil {
			err = broker.AwaitContext(w.t.Context(), func(done func(error)) {
				b.Queues.Settle(session, queues.Reject, []queues.LeaseID{lease}, done)
			})
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
	for again := true; again; again = q.Stats().DeadLettering > 0 {
		moved := make(chan struct{})
		b.Queues.DeadLettersMoved([]record.PartitionID{q.ID()}, func() { close(moved) })
		<-moved
	}
}

// work starts a job on dead letters and waits for it to finish.
func (w *world) work(path string, form url.Values, texts ...string) {
	w.t.Helper()
	w.do(path, form)
	for strings.Contains(w.see("dead-letters"), `action="job"`) { // only a running job has this form
		runtime.Gosched()
	}
	w.see("dead-letters", texts...)
}

func TestEmptyServer(t *testing.T) {
	w := start(t)
	for path, text := range map[string]string{
		"": "No topics or queues yet", "dead-letters": "No dead letters", "groups": "No groups yet", "queues": "No queues yet",
	} {
		w.see(path, text)
	}
	w.refused(http.MethodGet, "nothing", nil, http.StatusNotFound, "There is no such page")
	w.refused(http.MethodGet, "queues?vhost=none", nil, http.StatusNotFound, "There is no vhost")
	w.refused(http.MethodPut, "queues", nil, http.StatusNotFound, "")
	if page := w.see("queues?find=%3Cscript%3E"); strings.Contains(page, "<script>") {
		t.Error("text of the address became HTML")
	}
}

// TestLogin: remote clients must log in, and are limited by their permissions.
func TestLogin(t *testing.T) {
	w := start(t)
	w.queue("app.in", "")
	w.queue("other", "")
	w.host = "broker.example"
	b := w.s.Broker()
	for _, u := range []metadata.UserSpec{
		{Name: "ann", Password: "one", Tags: []string{"management"}},
		{Name: "bob", Password: "two"},
		{Name: "root", Password: "three", Tags: []string{"administrator"}},
	} {
		if _, err := broker.AwaitValueContext(t.Context(), func(done func(bool, error)) { b.Metadata.PutUser(nil, &u, done) }); err != nil {
			t.Fatal(err)
		}
	}
	err := broker.AwaitContext(t.Context(), func(done func(error)) { b.Metadata.SetPermission(nil, "ann", "/", "^app", "^app", "^app", done) })
	if err != nil {
		t.Fatal(err)
	}
	login := func(user, password string) url.Values {
		return url.Values{"user": {user}, "password": {password}, "to": {"queues?find=o"}}
	}
	w.see("queues", "Log in")
	w.refused(http.MethodPost, "login", login("ann", "two"), 401, "Wrong user name or password")
	w.refused(http.MethodPost, "login", login("bob", "two"), 401, "none of the tags")
	w.refused(http.MethodPost, "login", login("guest", "guest"), 401, "own machine only")
	w.refused(http.MethodPost, "purge", url.Values{"name": {"other"}}, 401, "log in first")
	w.refused(http.MethodPost, "redrive", url.Values{"name": {"other"}}, 401, "log in first")
	page := w.do("login", login("ann", "one"), "Log out", `value="o"`)
	if strings.Contains(page, ">other<") {
		t.Error("a queue is shown that ann has nothing to do with")
	}
	w.see("queues", "app.in")
	w.refused(http.MethodPost, "redrive", url.Values{"name": {"other"}, "to": {"app.in"}}, 403, "Read access to queue &#39;other&#39;")
	w.refused(http.MethodPost, "redrive", url.Values{"name": {"app.in"}, "to": {"other"}}, 403, "Write access to queue &#39;other&#39;")
	if err := broker.AwaitContext(t.Context(), func(done func(error)) { b.Metadata.DeleteUser(nil, "ann", done) }); err != nil {
		t.Fatal(err)
	}
	w.see("queues", "Password")
	w.do("login", login("root", "three"), "other")
	w.do("logout", url.Values{}, "Password")
	w.see("", "Password")
}

// TestRedrive finds dead letters by reason, edits and redrives some, and deletes others.
func TestRedrive(t *testing.T) {
	w := start(t)
	dead, work := w.queue("work.failed", ""), w.queue("work", "work.failed")
	for i := range 30 {
		w.send(work, fmt.Sprintf(`{"id":%d,"currency":"eur"}`, 9007199254740993+i),
			"x-exception-message", fmt.Sprintf("currency eur is unknown, request %d", i))
	}
	w.send(work, "<b>odd</b>", "x-exception-message", "<script>alert(1)</script>")
	w.kill(work, 31)
	w.c.Sample()
	page := w.see("dead-letters", "31 dead letters, 30 of them for one reason",
		"currency eur is unknown", "&lt;script&gt;alert(1)", "Rejected in work", "9007199254741022")
	if strings.Contains(page, "<script>alert") || strings.Contains(page, "<b>odd") {
		t.Error("text of a message became HTML")
	}
	w.see("", "work.failed&#34; holds 31", "source: work")
	w.see("queue?name=work", "31 dead letters since", "They are kept in work.failed")
	w.see("dead-letters?find=$.id=9007199254740995", `eur&#34;}</code>`, "9007199254740995")
	_, cause, _ := strings.Cut(page, `name="cause" value="`)
	cause, _, _ = strings.Cut(cause, `"`)

	// Redrive one message with an edited value. The rest of its body is unchanged.
	form := func(pairs ...string) url.Values {
		v := url.Values{"name": {"work.failed"}, "to": {"work"}, "cause": {cause}}
		for i := 0; i < len(pairs); i += 2 {
			v.Set(pairs[i], pairs[i+1])
		}
		return v
	}
	mend := `[{"path":["currency"],"to":"\"EUR\""}]`
	w.work("redrive", form("offsets", "3", "changes", mend), "1 message redriven to work. None were dead-lettered again.")
	if got := w.first(work); got != `{"id":9007199254740996,"currency":"EUR"}` {
		t.Errorf("sent back: %s", got)
	}
	w.work("redrive", form("changes", mend, "total", "29"), "29 messages redriven to work")
	if n, left := work.Stats().Ready, dead.Stats().Ready; n != 30 || left != 1 {
		t.Errorf("%d messages are back, %d are left", n, left)
	}

	// The messages are dead-lettered again, which the job's status reports.
	w.kill(work, 30)
	w.see("dead-letters", "30 dead-lettered again")
	w.work("discard", form("offsets", "30"), "1 message deleted from work.failed")
	w.refused(http.MethodPost, "redrive", form("to", "nowhere"), 404, "nowhere")
	w.refused(http.MethodPost, "redrive", form("to", "work.failed"), 400, "already")
	w.refused(http.MethodPost, "redrive", form("offsets", "x"), 400, "not an offset")
	w.work("discard", url.Values{"name": {"work.failed"}}, "30 messages deleted", "No dead letters")
	if n := dead.Stats().Ready; n != 0 {
		t.Errorf("%d are left", n)
	}
}

// first returns the value of a queue's first message, without consuming the message.
func (w *world) first(q *queues.Queue) (value string) {
	w.t.Helper()
	err := inspect.Forward(w.t.Context(), q, 0, q.Partition().Replica().HighWatermark(), func(r *record.Record, _ int64) bool {
		value = string(r.Value)
		return false
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return value
}

// topic creates a topic with the given number of partitions.
func (w *world) topic(name string, partitions int32) []*queues.Queue {
	w.t.Helper()
	done := make(chan []metadata.TopicResult, 1)
	w.s.Broker().Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: name, Partitions: partitions, Replication: -1}},
		false, func(r []metadata.TopicResult) { done <- r })
	if r := <-done; r[0].Err != nil {
		w.t.Fatal(r[0].Err)
	}
	return w.s.Broker().QueuesOf("/", name)
}

func TestMessages(t *testing.T) {
	w := start(t)
	parts := w.topic("orders", 3)
	for i := range 250 {
		w.send(parts[0], fmt.Sprintf(`{"n":%d}`, i), "x-app", fmt.Sprint("app-", i%2)) // no key, so the records spread over the partitions
	}
	w.see("messages", "orders", ">250<")
	page := w.see("messages?name=orders", "3 partitions, 250 records", "100 messages.", "Older messages")
	if n := strings.Count(page, `class="row code"`); n != console.PageRows {
		t.Errorf("%d rows", n)
	}
	seen := map[string]bool{}
	for next := "messages?name=orders"; next != ""; {
		page := w.see(next)
		for _, row := range strings.Split(page, `class="row code"`)[1:] {
			_, id, _ := strings.Cut(row, ">")
			id, _, _ = strings.Cut(id, "<")
			if seen[id] {
				t.Fatalf("%s comes again in %s", id, next)
			}
			seen[id] = true
		}
		_, next, _ = strings.Cut(page, `<p class="more">`)
		if !strings.Contains(next, "Older messages") {
			break
		}
		_, next, _ = strings.Cut(next, `href="`)
		next, _, _ = strings.Cut(next, `"`)
		next = strings.ReplaceAll(next, "&amp;", "&")
	}
	if len(seen) != 250 {
		t.Errorf("%d messages were shown", len(seen))
	}
	w.see("messages?name=orders&find=$.n=7", "1 message.", `{&#34;n&#34;:7}`, "x-app</dt><dd>app-1")
	w.see("messages?name=orders&from=start&find=header.x-app:app-1+$.n%3C20", "10 messages.")
	w.see("messages?name=orders&from=offset&at=1000", "No messages at this position")
	w.see("messages?name=orders&from=time&at=2020-01-01", "100 messages.", "Newer messages")
	w.refused(http.MethodGet, "messages?name=orders&from=time&at=soon", nil, 400, "is not a time")
	w.refused(http.MethodGet, "messages?name=orders&partition=3", nil, 400, "no partition 3")
	w.refused(http.MethodGet, "messages?name=none", nil, 404, "none")

	w.do(
		"produce",
		url.Values{"name": {"orders"}, "key": {"k"}, "value": {"two\r\nlines"}, "headers": {"a: 1\r\nb:2\r\n"}},
		"1 message was written",
		"two lines",
	)
	w.refused(http.MethodPost, "produce", url.Values{"name": {"orders"}, "as": {"hex"}, "value": {"xyz"}}, 400, "not hexadecimal")
	status, lines := w.ask(http.MethodGet, "download?name=orders&find=key:k", nil)
	if status != 200 || !strings.Contains(lines, `"key":"k","value":"two\nlines","headers":[{"name":"a","value":"1"},{"name":"b","value":"2"}]}`) {
		t.Errorf("%d %s", status, lines)
	}

	// A queue's acknowledged messages are not shown.
	q := w.queue("jobs", "")
	for i := range 3 {
		w.send(q, fmt.Sprint("job ", i))
	}
	_, err := broker.AwaitValueContext(t.Context(), func(done func(int64, error)) { q.Discard(nil, []record.Offset{1}, []int{5}, done) })
	if err != nil {
		t.Fatal(err)
	}
	if page := w.see("messages?name=jobs", "job 0", "job 2", "2 messages."); strings.Contains(page, "job 1") {
		t.Error("a message that is gone is shown")
	}
}

// TestFollow: a page that follows a topic receives its new messages.
func TestFollow(t *testing.T) {
	w := start(t)
	parts := w.topic("orders", 2)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.base+"messages?name=orders&follow=yes&find=new", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "text/event-stream")
	a, err := w.http.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	lines := bufio.NewScanner(a.Body)
	until := func(text string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		t.Fatalf("the stream ends without %q: %v", text, lines.Err())
	}
	until("event: newest")
	w.send(parts[0], "an old one")
	w.send(parts[0], "a new one")
	until("event: rows")
	until("a new one")
}
