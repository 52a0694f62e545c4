package egress

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// The proxy connects to nothing: it takes note of the request, and plays the target.
func TestThrough(t *testing.T) {
	asked := make(chan string, 8)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.Host
		if r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		io.CopyN(conn, conn, 2)
	}))
	defer proxy.Close()
	at := proxy.Listener.Addr().String()
	_, port, _ := strings.Cut(at, ":")
	for _, c := range []struct{ allow, listener, password, target, want, problem string }{
		{"", "", "p", at, "CONNECT " + at, ""},
		{"localhost,127.0.0.1", "", "p", "localhost:" + port, "CONNECT localhost:" + port, ""},
		{"", "", "wrong", at, "CONNECT " + at, "407"},
		{"127.0.0.1", "", "p", "127.0.0.2:" + port, "", "does not list"},
		{"127.0.0.2", "", "p", "127.0.0.2:" + port, "", "connecting to the proxy"},
		{"", "127.0.0.2:" + port, "p", "127.0.0.2:" + port, "", "a listener of this cluster"},
	} {
		allow, _ := ParseAllowList(c.allow)
		d := &Dialer{Allow: allow, Listeners: func() []Listener { return []Listener{{c.listener, true}} }}
		conn, err := d.Through(&url.URL{Scheme: "http", Host: at, User: url.UserPassword("u", c.password)})(t.Context(), "tcp", c.target)
		var echo []byte
		if err == nil {
			io.WriteString(conn, "hi")
			echo, err = io.ReadAll(conn)
			conn.Close()
		}
		got := ""
		for len(asked) > 0 {
			got += <-asked
		}
		works := err == nil && slices.Equal(echo, []byte("hi"))
		if got != c.want || works != (c.problem == "") ||
			err != nil && !strings.Contains(err.Error(), c.problem) || errors.Is(err, ErrRefused) != (c.want == "") {
			t.Errorf("%+v: the proxy got %q: %v", c, got, err)
		}
	}
	// The proxy must not resolve a name that only its address has made acceptable.
	targets, _, err := new(Dialer).targets(t.Context(), "localhost:"+port)
	if err != nil || !slices.Contains(targets, at) || slices.Contains(targets, "localhost:"+port) {
		t.Errorf("the targets are %v: %v", targets, err)
	}
}
