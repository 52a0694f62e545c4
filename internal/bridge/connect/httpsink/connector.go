package httpsink

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/signature"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// The values of the setting format.
const (
	formatValue   = "value"
	formatRecords = "records"
)

const headerPrefix = "header."

// Endpoint stands in for the network in the simulator. Its methods end with their context.
type Endpoint interface {
	http.RoundTripper
	// Probe returns an error unless the endpoint accepts connections.
	Probe(ctx context.Context) error
}

// Class returns the connector's class.
func Class() *plugin.Class { return ClassWith(clock.Goroutines{}, nil) }

// ClassWith is Class for the simulator. fake replaces the network, unless it is nil.
func ClassWith(scheduler clock.Scheduler, fake Endpoint) *plugin.Class {
	const endpoint, requests, bytesConverter = "Endpoint", "Requests", "org.apache.kafka.connect.converters.ByteArrayConverter"
	return &plugin.Class{
		Names: []string{"polylog.HttpSink"},
		Title: "HTTP sink", Doc: "Sends the records of topics and queues to a URL, with retries and signatures.",
		Sink: true,
		New: func(config *plugin.Config, host *plugin.Host) (plugin.Connector, error) {
			return newConnector(config, host, scheduler, fake)
		},
		Defaults: map[string]string{"key.converter": bytesConverter, "value.converter": bytesConverter, "tasks.max": "16"},
		Settings: []plugin.Setting{
			{Name: "queues", Type: plugin.List, Common: true, Group: endpoint, Doc: "Queues to consume, besides or instead of `topics`."},
			{Name: "url", Required: true, Group: endpoint, Doc: "Where the records go. Redirects are not followed."},
			{Name: "method", Default: http.MethodPost, Values: []string{http.MethodPost, http.MethodPut, http.MethodPatch}, Group: endpoint, Doc: "The requests' method."},
			{Name: headerPrefix + "*", Type: plugin.Password, Group: endpoint, Doc: "A header of every request, such as `header.Authorization`."},
			{Name: "signing.secret", Type: plugin.Password, Common: true, Group: endpoint, Doc: "Signs each request as Standard Webhooks specifies: `whsec_` and a key in base64."},
			{Name: "tls.ca.file", Group: endpoint, Doc: "A PEM file with the authorities to trust instead of the system's."},
			{Name: "proxy.url", Group: endpoint, Doc: "An HTTP proxy, such as `http://USER:PASSWORD@proxy:3128`."},
			{Name: "format", Default: formatValue, Values: []string{formatValue, formatRecords}, Common: true, Group: requests, Doc: "A request's body: one record's value, or a JSON array of records with their keys and headers."},
			{Name: "batch.size", Type: plugin.Int, Min: 1, Max: maxBatchRecords, Default: "1", Common: true, Group: requests, Doc: "The most records in a request. More than one needs the format `records`."},
			{Name: "timeout.ms", Type: plugin.Int, Min: 1, Max: time.Hour.Milliseconds(), Default: "30000", Group: requests, Doc: "How long to wait for an answer."},
		},
	}
}

type connector struct {
	scheduler clock.Scheduler
	fake      Endpoint

	// confluent is nil unless the connector has Confluent's class.
	confluent *confluent

	host *plugin.Host
	dial plugin.Dial
	// urlName is the setting that has the URL.
	urlName string
	url     *url.URL
	method  string
	header  http.Header
	key     signature.Key // nil if requests are not signed
	tls     *tls.Config

	asRecords              bool
	batchSize, connections int
	timeout                time.Duration
}

func newConnector(config *plugin.Config, host *plugin.Host, scheduler clock.Scheduler, fake Endpoint) (plugin.Connector, error) {
	c := baseConnector(config, host, scheduler, "url")
	c.fake, c.method, c.timeout = fake, config.String("method"), config.Millis("timeout.ms")
	c.asRecords, c.batchSize = config.String("format") == formatRecords, int(config.Int("batch.size"))
	var proxyErr error
	c.dial, proxyErr = host.Proxied("proxy.url", config.String("proxy.url"), "", "")
	problems := []error{c.setURL(config.String("url")), c.trust("tls.ca.file", config.String("tls.ca.file")), proxyErr}
	for setting, value := range config.Matching(headerPrefix + "*") {
		problems = append(problems, c.setHeader(setting, strings.TrimPrefix(setting, headerPrefix), strings.TrimSpace(value)))
	}
	if secret := config.String("signing.secret"); secret != "" {
		var err error
		if c.key, err = signature.ParseKey(secret); err != nil {
			problems = append(problems, plugin.Invalid("signing.secret", "%v", err))
		}
	}
	if c.batchSize > 1 && !c.asRecords {
		problems = append(problems, plugin.Invalid("batch.size", "must be 1, unless format is %s", formatRecords))
	}
	return c, errors.Join(problems...)
}

// baseConnector returns a connector with what both classes have in common.
func baseConnector(config *plugin.Config, host *plugin.Host, scheduler clock.Scheduler, urlName string) *connector {
	return &connector{
		scheduler: scheduler, host: host, urlName: urlName, connections: int(min(max(config.Int("tasks.max"), 1), maxConnections)),
		header: http.Header{"User-Agent": {"Polylog/" + host.Version}}, tls: &tls.Config{MinVersion: tls.VersionTLS12},
	}
}

func (c *connector) setURL(text string) (err error) {
	c.url, err = url.Parse(text)
	switch {
	case err != nil || c.url.Scheme != "http" && c.url.Scheme != "https" || c.url.Hostname() == "":
		return plugin.Invalid(c.urlName, "must be a URL that starts with http:// or https://")
	case c.url.User != nil:
		return plugin.Invalid(c.urlName, "must not contain a login: set header.Authorization")
	}
	return nil
}

func (c *connector) setHeader(setting, name, value string) error {
	name = http.CanonicalHeaderKey(name)
	notInName := func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
	switch {
	case name == "" || strings.ContainsFunc(name, notInName):
		return plugin.Invalid(setting, "does not name a valid header")
	case slices.Contains([]string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Upgrade", idempotencyHeader}, name),
		strings.HasPrefix(name, "Webhook-"), strings.HasPrefix(name, "Polylog-"):
		return plugin.Invalid(setting, "is a header that the connector sets itself")
	case strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		return plugin.Invalid(setting, "must not contain a line break or another control character")
	}
	c.header.Set(name, value)
	return nil
}

func (c *connector) trust(setting, file string) error {
	if file == "" {
		return nil
	}
	text, err := c.host.ReadFile(file)
	if err != nil {
		return plugin.Invalid(setting, "%v", err)
	}
	c.tls.RootCAs = x509.NewCertPool()
	if !c.tls.RootCAs.AppendCertsFromPEM(text) {
		return plugin.Invalid(setting, "has no certificate in PEM form")
	}
	return nil
}

// Validate implements plugin.Connector.
func (c *connector) Validate(ctx context.Context) []plugin.Problem {
	if err := c.probe(ctx); err != nil {
		return []plugin.Problem{plugin.Invalid(c.urlName, "%v", err)}
	}
	return nil
}

// probe connects to the endpoint, but sends no request, since any request might have an effect.
func (c *connector) probe(ctx context.Context) error {
	ctx, cancel := c.scheduler.WithTimeout(ctx, c.timeout)
	defer cancel()
	if c.fake != nil {
		return c.fake.Probe(ctx)
	}
	port := c.url.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[c.url.Scheme]
	}
	conn, err := c.dial(ctx, "tcp", net.JoinHostPort(c.url.Hostname(), port))
	if err == nil {
		defer func() { _ = conn.Close() }() // nothing was sent
		if c.url.Scheme == "https" {
			config := c.tls.Clone()
			config.ServerName = c.url.Hostname()
			err = tls.Client(conn, config).HandshakeContext(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("connecting to %s: %w", c.url.Host, err)
	}
	return nil
}
