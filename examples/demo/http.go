package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"
)

var (
	//go:embed definitions.json
	definitions []byte
	//go:embed shop.sql
	statements string

	// webhookSecret is the key with which the carrier signs its requests.
	webhookSecret = rand.Text()
)

// setUp creates everything that the services use, and an entry for each of the console's other lists.
func setUp(ctx context.Context, s *server) error {
	if err := awaitBucket(ctx, s); err != nil {
		return err
	}
	for _, step := range []struct {
		method, path string
		body         []byte
	}{
		{http.MethodPost, "/v1/management/definitions", definitions},
		{http.MethodPost, "/v1/sql/ksql", toJSON(map[string]string{"ksql": statements})},
		{http.MethodPut, "/v1/connect/connectors/carrier/config", toJSON(map[string]string{
			"connector.class": "polylog.HttpSource", "topic": "deliveries",
			"signature.scheme": "hmac", "signature.header": "X-Signature", "signing.secret": webhookSecret,
		})},
		{http.MethodPost, "/v1/quotas", []byte(`{"entity": {"client-id": "analytics"}, "set": {"consumer_byte_rate": 1048576}}`)},
		{http.MethodPost, "/v1/tokens", []byte(`{"user": "grafana", "note": "reads the metrics"}`)},
		{http.MethodDelete, "/v1/topics/wishlists", nil}, // it goes to the trash
	} {
		if _, err := s.call(ctx, step.method, step.path, nil, step.body); err != nil {
			return err
		}
	}
	_, err := registerSchema(ctx, s, "stock-value", oldStockSchema)
	return err
}

// awaitBucket waits until the server uses its object storage. Before that, it would warn that the
// local retention of the topic deliveries has no effect.
func awaitBucket(ctx context.Context, s *server) error {
	for {
		answer, err := s.call(ctx, http.MethodGet, "/v1/tier", nil, nil)
		if err != nil {
			return err
		}
		var tier struct{ Enabled bool }
		if err := json.Unmarshal(answer, &tier); err != nil || tier.Enabled {
			return err
		}
		pause(ctx, 50*time.Millisecond)
	}
}

// registerSchema adds an Avro schema to a subject, unless it is there already, and returns its id.
func registerSchema(ctx context.Context, s *server, subject, schema string) (uint32, error) {
	answer, err := s.call(ctx, http.MethodPost, "/v1/registry/subjects/"+subject+"/versions", nil, toJSON(map[string]string{"schema": schema}))
	if err != nil {
		return 0, err
	}
	var registered struct{ ID uint32 }
	err = json.Unmarshal(answer, &registered)
	return registered.ID, err
}

// carrier reports each delivery to a webhook. The connector writes it to the topic deliveries.
func carrier(ctx context.Context, s *server) error {
	for o := range orders(ctx) {
		body := toJSON(map[string]string{"order": o.ID, "status": "delivered"})
		signature := hmac.New(sha256.New, []byte(webhookSecret))
		signature.Write(body)
		header := http.Header{"X-Signature": {hex.EncodeToString(signature.Sum(nil))}}
		if _, err := s.call(ctx, http.MethodPost, "/v1/webhooks/carrier", header, body); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// call sends JSON to the server's HTTP port, and returns the body of a successful response.
func (s *server) call(ctx context.Context, method, path string, header http.Header, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+s.at["http"]+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	maps.Copy(request.Header, header)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, answer)
	}
	return answer, err
}
