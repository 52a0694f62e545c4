package harness

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
)

// sqlTime bounds a request of an SQL client, such as a FLUSH behind a large backlog.
const sqlTime = 10 * time.Minute

// SQL is a client of a server's SQL API. Its streams start at their earliest records, and its tables
// write every change.
type SQL struct {
	// URL may be extended by /vhost/NAME. Without a User the client does not log in.
	URL, User, Password string
	// Client sends the requests; nil means http.DefaultClient.
	Client *http.Client
}

// SQL returns a client of the server's SQL API.
func (s *Server) SQL() SQL { return SQL{URL: s.HTTP() + ksqltypes.Prefix} }

var sqlProperties = map[string]string{"auto.offset.reset": "earliest", "cache.max.bytes.buffering": "0"}

// Execute executes statements other than SELECT. The error of a refusal contains the server's message.
func (c SQL) Execute(script string) (answers []ksqltypes.Entity, err error) {
	err = c.post("/ksql", map[string]any{"ksql": script, "streamsProperties": sqlProperties}, &answers)
	return answers, err
}

// Rows runs a SELECT that ends, and returns each row as a JSON array.
func (c SQL) Rows(query string) (rows []string, err error) {
	var elements []json.RawMessage
	if err := c.post("/query-stream", map[string]any{"sql": query, "properties": sqlProperties}, &elements); err != nil {
		return nil, err
	}
	for _, element := range elements[1:] {
		if element[0] != '[' {
			return nil, fmt.Errorf("the query ended with %s", element)
		}
		rows = append(rows, string(element))
	}
	return rows, nil
}

func (c SQL) post(path string, body, answer any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encoding the request: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), sqlTime)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+path, bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("creating the request: %w", err)
	}
	request.Header.Set("Accept", "application/json")
	if c.User != "" {
		request.SetBasicAuth(c.User, c.Password)
	}
	response, err := cmp.Or(c.Client, http.DefaultClient).Do(request)
	if err != nil {
		return fmt.Errorf("sending the request: %w", err)
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil {
		return fmt.Errorf("reading the answer: %w", err)
	}
	if response.StatusCode != http.StatusOK || json.Unmarshal(text, answer) != nil {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return nil
}
