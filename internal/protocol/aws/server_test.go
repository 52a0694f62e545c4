package aws

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

type nothing struct{}

type echoInput struct {
	Text Text `aws:"Text"`
}

type echoOutput struct {
	Text Text   `aws:"Text"`
	Who  string `aws:"Who"`
}

var errEcho = &Error{Type: "EchoFailed", Code: "Echo.Failed", Status: 409, Message: "It is <bad>.", InQuery: "It is <bad> & old."}

// echo answers with what it gets.
func echo(c *Call, in *echoInput) (*echoOutput, error) {
	switch string(in.Text) {
	case "fail":
		return nil, errEcho
	case "break":
		return nil, errors.New("a secret")
	}
	return &echoOutput{in.Text, c.Account + " " + c.Region + " " + c.Origin + " " + fmt.Sprint(c.Caller.Loopback)}, nil
}

// serve runs an echo service until the test ends, and returns its address. If waiting is not
// nil, the service also has an operation that closes that channel and then blocks.
func serve(t *testing.T, opts Options, waiting chan struct{}) (*Server, string) {
	t.Helper()
	opts.Logger = slog.New(slog.DiscardHandler)
	opts.Services = []Service{{
		Name: "echo", Target: "Echo_1", Namespace: "com.example.echo", XMLNamespace: "http://example.com/",
		Operations: []Operation{On("Echo", echo), On("Void", func(*Call, *nothing) (*nothing, error) { return new(nothing), nil })},
	}}
	if waiting != nil {
		opts.Services[0].Operations = append(opts.Services[0].Operations, On("Wait", func(c *Call, _ *nothing) (*nothing, error) {
			close(waiting)
			<-c.Context.Done()
			return new(nothing), nil
		}))
	}
	s := New(opts)
	var lc net.ListenConfig
	l, err := lc.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Shutdown(t.Context())
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return s, address
}

// ask sends a request and returns status, body and headers of the answer.
func ask(t *testing.T, c *http.Client, method, url, body string, headers ...string) (int, string, http.Header) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b), resp.Header
}

const (
	json10 = "application/x-amz-json-1.0"
	json11 = "application/x-amz-json-1.1"
	form   = "application/x-www-form-urlencoded"
)

// A request that fails needs a core too, so it also ends the jobs' borrowing.
func TestEveryRequestIsNoted(t *testing.T) {
	var noted atomic.Int64
	_, address := serve(t, Options{OnRequest: func() { noted.Add(1) }}, nil)
	for _, target := range []string{"Echo_1.Void", "Echo_1.Shout"} {
		ask(t, http.DefaultClient, "POST", "http://"+address, "", "Content-Type", json11, "X-Amz-Target", target)
	}
	if n := noted.Load(); n != 2 {
		t.Errorf("%d of 2 requests were noted", n)
	}
}

func TestEncodings(t *testing.T) {
	_, address := serve(t, Options{}, nil)
	url := "http://" + address
	for _, c := range []struct {
		name, method, path, body, contentType, target string
		status                                        int
		answer, queryError                            string
	}{
		{"JSON 1.0", "POST", "/", `{"Text":"a\n"}`, json10, "Echo_1.Echo", 200, `{"Text":"a\n","Who":"000000000000 us-east-1 ` + url + ` true"}`, ""},
		{"JSON at any path", "POST", "/1/q", ``, json11, "Echo_1.Void", 200, `{}`, ""},
		{"JSON 1.0, an error", "POST", "/", `{"Text":"fail"}`, json10, "Echo_1.Echo", 409, `{"__type":"com.example.echo#EchoFailed","message":"It is <bad>."}`, "Echo.Failed;Sender"},
		{"JSON 1.1, an error", "POST", "/", `{"Text":"fail"}`, json11, "Echo_1.Echo", 409, `{"__type":"EchoFailed","message":"It is <bad>."}`, "Echo.Failed;Sender"},
		{"what is not told", "POST", "/", `{"Text":"break"}`, json11, "Echo_1.Echo", 500, `{"__type":"InternalFailure","message":"The request could not be carried out; the server's log says why."}`, "InternalFailure;Receiver"},
		{"another operation", "POST", "/", ``, json11, "Echo_1.Shout", 400, `{"__type":"UnknownOperationException","message":"The operation Echo_1.Shout does not exist."}`, "InvalidAction;Sender"},
		{"another service", "POST", "/", ``, json11, "Echo_2.Echo", 400, `{"__type":"UnknownOperationException","message":"The operation Echo_2.Echo does not exist."}`, "InvalidAction;Sender"},
		{"no JSON", "POST", "/", `{`, json11, "Echo_1.Echo", 400, `{"__type":"SerializationException","message":"a value that is none can not be converted to String"}`, "MalformedInput;Sender"},
		{"Query", "POST", "/", `Action=Echo&Text=a%3Cb`, form, "", 200, `<?xml version="1.0"?><EchoResponse xmlns="http://example.com/"><EchoResult><Text>a&lt;b</Text><Who>000000000000 us-east-1 ` + url + ` true</Who></EchoResult><ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></EchoResponse>`, ""},
		{"Query in the URL", "GET", "/?Action=Void", ``, "", "", 200, `<?xml version="1.0"?><VoidResponse xmlns="http://example.com/"><ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></VoidResponse>`, ""},
		{"Query, an error", "POST", "/", `Action=Echo&Text=fail`, form, "", 409, `<?xml version="1.0"?><ErrorResponse xmlns="http://example.com/"><Error><Type>Sender</Type><Code>Echo.Failed</Code><Message>It is &lt;bad&gt; &amp; old.</Message><Detail/></Error><RequestId>ID</RequestId></ErrorResponse>`, "Echo.Failed;Sender"},
		{"no action", "GET", "/", ``, "", "", 404, `<?xml version="1.0"?><ErrorResponse><Error><Type>Sender</Type><Code>MissingAction</Code><Message>The request names no operation: neither the header X-Amz-Target nor the parameter Action is there.</Message><Detail/></Error><RequestId>ID</RequestId></ErrorResponse>`, "MissingAction;Sender"},
		{"who one is", "POST", "/", `Action=GetCallerIdentity&Version=2011-06-15`, form, "", 200, `<?xml version="1.0"?><GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><GetCallerIdentityResult><Arn>arn:aws:iam::000000000000:root</Arn><UserId>000000000000</UserId><Account>000000000000</Account></GetCallerIdentityResult><ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata></GetCallerIdentityResponse>`, ""},
	} {
		headers := []string{"Content-Type", c.contentType}
		if c.target != "" {
			headers = append(headers, "X-Amz-Target", c.target)
		}
		status, body, h := ask(t, http.DefaultClient, c.method, url+c.path, c.body, headers...)
		id := h.Get("X-Amzn-RequestId")
		body = strings.ReplaceAll(body, "<RequestId>"+id+"<", "<RequestId>ID<")
		if status != c.status || body != c.answer || h.Get("X-Amzn-Query-Error") != c.queryError || len(id) != 36 {
			t.Errorf("%s: %d %s (%s, %s)\nwant %d %s", c.name, status, body, h.Get("X-Amzn-Query-Error"), id, c.status, c.answer)
		}
	}
}

// TestHTTP2 uses HTTP/2 without TLS, with prior knowledge as the SDKs do.
func TestHTTP2(t *testing.T) {
	_, address := serve(t, Options{}, nil)
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	text := strings.Repeat("x", 1<<20)
	status, body, _ := ask(t, &http.Client{Transport: transport}, "POST",
		"http://"+address, `{"Text":"`+text+`"}`, "X-Amz-Target", "Echo_1.Echo")
	if status != 200 || !strings.Contains(body, text) {
		t.Errorf("status %d, %d bytes", status, len(body))
	}
}

func TestLargeRequests(t *testing.T) {
	s, address := serve(t, Options{}, nil)
	url := "http://" + address
	if status, _, _ := ask(t, http.DefaultClient, "POST", url, strings.Repeat(" ", maxBody), "X-Amz-Target", "Echo_1.Void"); status != 200 {
		t.Errorf("as large as may be: %d", status)
	}
	if status, body, _ := ask(t, http.DefaultClient, "POST", url,
		strings.Repeat(" ", maxBody+1), "X-Amz-Target", "Echo_1.Void"); status != 413 {
		t.Errorf("larger: %d %s", status, body)
	}
	s.opts.Budget.SetLimit(1 << 20)
	others := s.opts.Budget.Open("others", nil, nil)
	taken := others.Requests.NewReservation()
	taken.Resize(1 << 20)
	if status, body, _ := ask(t, http.DefaultClient, "POST", url, "{}", "X-Amz-Target", "Echo_1.Void"); status != 200 {
		t.Errorf("a small request while the budget is used up: %d %s", status, body)
	}
	go func() {
		defer others.Close()
		for u, _ := s.opts.Budget.Usage(); u.Waiting == 0 && t.Context().Err() == nil; u, _ = s.opts.Budget.Usage() {
			runtime.Gosched()
		}
	}()
	status, body, _ := ask(t, http.DefaultClient, "POST", url, strings.Repeat(" ", 4<<20), "X-Amz-Target", "Echo_1.Void")
	if status != 200 || !others.Requests.Closed() {
		t.Errorf("a large one must wait for memory: %d %s", status, body)
	}
}

// A request reserves memory as its body arrives, not for its announced length.
func TestPromisedBytes(t *testing.T) {
	s, address := serve(t, Options{}, nil)
	var d net.Dialer
	nc, err := d.DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_, err = fmt.Fprintf(nc, "POST / HTTP/1.1\r\nHost: x\r\nX-Amz-Target: Echo_1.Void\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", maxBody)
	if err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(nc).ReadString('\n') // the body is being read
	if err != nil || !strings.Contains(line, "100 Continue") {
		t.Fatalf("%q, %v", line, err)
	}
	if u, _ := s.opts.Budget.Usage(); u.Reserved != 0 {
		t.Errorf("%d bytes are taken for a promise", u.Reserved)
	}
}

func TestShutdownEndsWaiting(t *testing.T) {
	waiting, answered := make(chan struct{}), make(chan int, 1)
	s, address := serve(t, Options{}, waiting)
	go func() {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address, nil)
		if err != nil {
			panic(err)
		}
		r.Header.Set("X-Amz-Target", "Echo_1.Wait")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			answered <- 0
			return
		}
		resp.Body.Close()
		answered <- resp.StatusCode
	}()
	<-waiting
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	s.Shutdown(ctx)
	if status := <-answered; status != 200 || ctx.Err() != nil {
		t.Errorf("a request that waits gets %d when the server stops (%v)", status, ctx.Err())
	}
}

// deadlineRecorder remembers the latest deadlines of a request.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	read, write time.Time
}

func (w *deadlineRecorder) SetReadDeadline(t time.Time) error {
	w.read = t
	return nil
}

func (w *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	w.write = t
	return nil
}

// HTTP/2 resets a stream when its write deadline passes, which would cut off a long poll.
func TestNoDeadlineDuringOperation(t *testing.T) {
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	poll := On("Poll", func(*Call, *nothing) (*nothing, error) {
		if !w.read.IsZero() || !w.write.IsZero() {
			t.Errorf("the operation runs with the read deadline %v and the write deadline %v", w.read, w.write)
		}
		return new(nothing), nil
	})
	s := New(Options{Services: []Service{{Target: "Echo_1", Operations: []Operation{poll}}}, Logger: slog.New(slog.DiscardHandler)})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("{}"))
	r.Header.Set("X-Amz-Target", "Echo_1.Poll")
	s.ServeHTTP(w, r)
	if w.Code != http.StatusOK || w.write.IsZero() {
		t.Errorf("status %d, written with the deadline %v", w.Code, w.write)
	}
}

// stopped is a clock fixed at the time when the requests of signature_test.go were signed.
type stopped struct{ clock.Clock }

func (stopped) Now() time.Time { return signedAt }

// keyring is a Keys.
type keyring map[string]Key

func (k keyring) Any() bool { return len(k) > 0 }

func (k keyring) Key(id string) (Key, bool) {
	key, ok := k[id]
	return key, ok
}

// TestAuthentication calls the handler as net/http does.
func TestAuthentication(t *testing.T) {
	const key = "AKIAPOLYLOGTEST00001"
	var who Call
	service := Service{Name: "sqs", Target: "AmazonSQS", Namespace: "n", XMLNamespace: "x", Operations: []Operation{
		On("ListQueues", func(c *Call, _ *nothing) (*nothing, error) {
			who = *c
			return new(nothing), nil
		}),
	}}
	other := service
	other.Name = "sns"
	known := keyring{key: {Secret: []byte(testSecret), User: "anna", Tenant: "shop"}}
	for _, c := range []struct {
		name    string
		request string
		change  func(*http.Request)
		keys    Keys
		service Service
		status  int
		code    string
		account string
		caller  access.Principal
	}{
		{"nobody has keys", "JSON", nil, nil, service, 200, "", DefaultAccount, access.Principal{Loopback: true}},
		{"no keys yet", "JSON", nil, keyring{}, service, 200, "", DefaultAccount, access.Principal{Loopback: true}},
		{"the key is an account", "JSON", func(r *http.Request) {
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), key, "123456789012", 1))
		}, nil, service, 200, "", "123456789012", access.Principal{Tenant: "123456789012", Loopback: true}},
		{"from elsewhere", "JSON", func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" }, nil, service, 200, "", DefaultAccount, access.Principal{}},
		{"from a page", "JSON", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, nil, service, 200, "", DefaultAccount, access.Principal{}},
		{"from an old browser", "JSON", func(r *http.Request) { r.Header.Set("Origin", "http://localhost:4566") }, nil, service, 200, "", DefaultAccount, access.Principal{}},
		{"signed", "JSON", nil, known, service, 200, "", "shop", access.Principal{Tenant: "shop", Name: "anna", AccessKey: key}},
		{"not signed", "JSON", func(r *http.Request) { r.Header.Del("Authorization") }, known, service, 403, "MissingAuthenticationToken", "", access.Principal{}},
		{"an unknown key", "JSON", nil, keyring{"x": {}}, service, 403, "InvalidClientTokenId", "", access.Principal{}},
		{"a forged request", "JSON", func(r *http.Request) { r.Host = "elsewhere" }, known, service, 403, "SignatureDoesNotMatch", "", access.Principal{}},
		{"for another service", "JSON", nil, known, other, 403, "SignatureDoesNotMatch", "", access.Principal{}},
	} {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(signedRequests[c.request])))
		if err != nil {
			t.Fatal(err)
		}
		r.RemoteAddr = "127.0.0.1:1"
		if c.change != nil {
			c.change(r)
		}
		who = Call{}
		s := New(Options{Services: []Service{c.service}, Keys: c.keys, Clock: stopped{clock.System()}, Logger: slog.New(slog.DiscardHandler)})
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		code, _, _ := strings.Cut(w.Header().Get("X-Amzn-Query-Error"), ";")
		if c.status == http.StatusOK {
			c.caller.Host, _, _ = strings.Cut(r.RemoteAddr, ":")
		}
		if r.Header.Get("Origin")+r.Header.Get("Sec-Fetch-Site") != "" {
			c.caller.NotLocal = "a request from a web page of another origin does not count as local"
		}
		if w.Code != c.status || code != c.code || who.Account != c.account || who.Caller != c.caller {
			t.Errorf("%s: %d %s, %q %+v", c.name, w.Code, w.Body, who.Account, who.Caller)
		}
	}
}
