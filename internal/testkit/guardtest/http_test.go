package guardtest

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
)

var httpProtocol = protocol{
	name: "http", operations: httpOperations, answer: httpAnswer,
	refusal: regexp.MustCompile(`^40[13] `),
	open:    regexp.MustCompile(`^POST /v1/webhooks/|^GET /(|livez|readyz|v1/openapi\.yaml|api/auth|api/health/checks/(is-in-service|below-node-connection-limit|ready-to-serve-clients))$`),
}

// httpRequest returns a request; each of the headers ends with CRLF.
func httpRequest(route, headers, body string) []byte {
	return fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", route, headers, len(body), body)
}

// unfinished changes a request whose body is "{" so that its Content-Length announces ten
// million bytes.
func unfinished(request []byte) []byte {
	return bytes.Replace(request, []byte("Content-Length: 1\r"), []byte("Content-Length: 10000000\r"), 1)
}

func basic(user, password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password)) + "\r\n"
}

func httpAnswer(c net.Conn, _ []byte) string {
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return answer.Status + " " + string(body)
}

var (
	wildcard   = regexp.MustCompile(`\{\w+\}`)
	monitoring = regexp.MustCompile(`^GET /(metrics.*|healthz|v1/health|v1/node)$`)
)

func httpOperations(n *node, user string) (all []operation) {
	login := basic(user, password)
	for _, pattern := range append(n.promised("http"), n.promised("management")...) {
		if user == powerless && monitoring.MatchString(pattern) {
			continue // loopback needs no login here; the web tests cover other addresses
		}
		pattern = strings.NewReplacer("{$}", "", "{vhost}", "%2F", "{kind}", "q").Replace(pattern)
		route := wildcard.ReplaceAllString(pattern, n.or(queue))
		const large = "2000000000"
		op := operation{name: route, plain: httpRequest(route, login, "{}"), oversized: map[string][]byte{
			"names": httpRequest(wildcard.ReplaceAllString(pattern, strings.Repeat("x", longText/5)), login, "{}"),
			"numbers": httpRequest(route+"?page=1&page_size="+large+"&count="+large+"&limit="+large+"&lengths_incr=1&lengths_age="+large, login,
				`{"count":`+large+`,"ackmode":"ack_requeue_true","encoding":"auto"}`),
			// The routes under /v1/ refuse the request above for its unknown parameters.
			"max": httpRequest(route+"?max="+large, login, "{}"),
		}}
		// A GET is answered before its body is read, so this request stalls in its headers
		// instead.
		op.unfinished = []byte(route + " HTTP/1.1\r\n" + login)
		if strings.HasPrefix(route, "P") { // PUT and POST
			op.unfinished = unfinished(httpRequest(route, login, "{"))
			op.oversized["a list"] = httpRequest(route, login, "["+strings.Repeat("{},", longList)+"{}]")
			op.oversized["nesting"] = httpRequest(route, login, strings.Repeat(`{"arguments":`, longList)+"1"+strings.Repeat("}", longList))
		}
		all = append(all, op)
	}
	return all
}
