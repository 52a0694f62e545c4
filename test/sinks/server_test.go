package sinks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

type server struct {
	*harness.Server
	t *testing.T
}

func start(t *testing.T) server { return server{harness.Start(t), t} }

// call sends a request to the HTTP port. The header is given as name, value, name and so on.
func (s server) call(method, path string, body []byte, header ...string) (status int, answer string) {
	s.t.Helper()
	r, _ := http.NewRequest(method, s.HTTP()+path, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Close = true // a connection would not survive a kill
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

// must sends a body as JSON, and expects success.
func (s server) must(method, path string, body any) string {
	s.t.Helper()
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	status, answer := s.call(method, path, text)
	if status >= 300 {
		s.t.Fatalf("%s %s: %d %s", method, path, status, answer)
	}
	return answer
}

func (s server) cli(args ...string) string {
	s.t.Helper()
	out, errs, code := s.CLI("", args...)
	if code != 0 {
		s.t.Fatalf("%v: %s", args, errs)
	}
	return out
}

func (s server) connector(name string, config map[string]string) {
	s.t.Helper()
	s.must("PUT", "/v1/connect/connectors/"+name+"/config", config)
}

// await waits until the answer to a GET has all the given words.
func (s server) await(path string, words ...string) {
	s.t.Helper()
	harness.Eventually(s.t, func() error {
		_, answer := s.call("GET", path, nil)
		for _, word := range words {
			if !strings.Contains(answer, word) {
				return fmt.Errorf("%q is not in %s", word, answer)
			}
		}
		return nil
	})
}

// newRecord is a record in the form that the HTTP API takes.
type newRecord struct {
	Key   string `json:"key,omitempty"`
	Value any    `json:"value"`
}
