package httpsink

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

const (
	confluentURLName = "http.api.url"
	truststoreName   = "https.ssl.truststore.location"
	resultsPrefix    = "reporter.result.topic."
	errorsPrefix     = "reporter.error.topic."
)

// ConfluentClass returns the class that takes the settings of Confluent's HTTP sink, and sends the same bodies.
func ConfluentClass() *plugin.Class {
	const endpoint, requests, responses = "Endpoint", "Requests", "Responses"
	formats := []string{"string", "json"}
	table := []plugin.Setting{
		{Name: confluentURLName, Required: true, Group: endpoint, Doc: "Where the records go. It cannot have `${topic}` or `${key}`."},
		{Name: "request.method", Default: http.MethodPost, Values: []string{http.MethodPost, http.MethodPut, http.MethodPatch}, Group: endpoint, Doc: "The requests' method."},
		{Name: "headers", Type: plugin.Password, Common: true, Group: endpoint, Doc: "Headers of every request, each as `NAME:VALUE`."},
		{Name: "header.separator", Default: "|", Group: endpoint, Doc: "What separates them."},
		{Name: "auth.type", Default: "NONE", Values: []string{"NONE", "BASIC"}, Group: endpoint, Doc: "The kind of login."},
		{Name: "connection.user", Group: endpoint, Doc: "The user for `BASIC`."},
		{Name: "connection.password", Type: plugin.Password, Group: endpoint, Doc: "That user's password."},
		{Name: truststoreName, Group: endpoint, Doc: "A PEM file with the authorities to trust instead of the system's."},
		{Name: "http.proxy.host", Group: endpoint, Doc: "An HTTP proxy."},
		{Name: "http.proxy.port", Type: plugin.Int, Max: 65535, Default: "80", Group: endpoint, Doc: "Its port."},
		{Name: "http.proxy.user", Group: endpoint, Doc: "Its user."},
		{Name: "http.proxy.password", Type: plugin.Password, Group: endpoint, Doc: "That user's password."},

		{Name: "request.body.format", Default: "string", Values: formats, Common: true, Group: requests, Doc: "Each value as text, or as JSON."},
		{Name: "batch.max.size", Type: plugin.Int, Min: 1, Default: "1", Group: requests, Doc: "The most records in a request."},
		{Name: "batch.json.as.array", Type: plugin.Boolean, Default: "true", Group: requests, Doc: "With `json`, the body is an array also if `batch.max.size` is 1."},
		{Name: "batch.prefix", Verbatim: true, Group: requests, Doc: "With `string`, what precedes the values."},
		{Name: "batch.separator", Verbatim: true, Default: ",", Group: requests, Doc: "What separates them."},
		{Name: "batch.suffix", Verbatim: true, Group: requests, Doc: "What follows them."},
		{Name: "behavior.on.null.values", Default: "ignore", Values: []string{"ignore", "log", "fail"}, Group: requests, Doc: "With `fail` a tombstone is a bad record. Otherwise it is left out."},
		{Name: "http.request.timeout.ms", Type: plugin.Int, Min: 1, Max: time.Hour.Milliseconds(), Default: "30000", Group: requests, Doc: "How long to wait for an answer."},

		{Name: "behavior.on.error", Default: "fail", Values: []string{"fail", "ignore", "log"}, Group: responses, Doc: "`fail` stops at a record that the endpoint refuses. The others skip it, and need `errors.tolerance=all`."},
		{Name: resultsPrefix + "name", Group: responses, Doc: "A topic for the response to each delivered record. It may have `${connector}`."},
		{Name: resultsPrefix + "value.format", Default: "json", Values: formats, Group: responses, Doc: "The response's body as it is, or as a JSON string."},
		{Name: errorsPrefix + "name", Group: responses, Doc: "A topic for the response to each skipped record."},
		{Name: errorsPrefix + "value.format", Default: "json", Values: formats, Group: responses, Doc: "The same for that topic."},

		{Name: "reporter.*.topic.partitions", Support: plugin.Refused, Default: "1", Doc: "Create the topic beforehand."},
		{Name: "reporter.*.topic.key.format", Support: plugin.Refused, Default: "string"},
		{Name: "report.errors.as", Support: plugin.Refused, Default: "http_response"},
		{Name: "https.ssl.truststore.type", Support: plugin.Refused, Default: "PEM"},
		{Name: "https.ssl.keystore.*", Support: plugin.Refused},
		{Name: "regex.*", Aliases: []string{"batch.key.pattern"}, Support: plugin.Refused},
		{Name: "max.retries", Aliases: []string{"retry.backoff.ms", "retry.backoff.policy", "retry.on.status.codes"}, Support: plugin.Ignored, Doc: "Temporary errors are retried without a limit."},
		{Name: "http.connect.timeout.ms", Aliases: []string{"https.ssl.protocol", "ssl.enabled"}, Support: plugin.Ignored},
	}
	return &plugin.Class{
		Names: []string{"io.confluent.connect.http.HttpSinkConnector"},
		Title: "HTTP sink with Confluent's settings", Doc: "Sends the records of topics to a URL, and can write the responses to a topic.",
		Sink: true, Settings: table, New: newConfluent,
	}
}

// confluent holds what only Confluent's class has. skips and reports accept nil.
type confluent struct {
	asJSON                    bool
	prefix, separator, suffix string
	skipsNull, skipsRefused   bool
	results, errors           reportTopic
}

// reportTopic is a topic for responses. Its name may be empty.
type reportTopic struct {
	name   string
	asJSON bool
}

func newConfluent(config *plugin.Config, host *plugin.Host) (plugin.Connector, error) {
	c := baseConnector(config, host, clock.Goroutines{}, confluentURLName)
	c.method, c.timeout = config.String("request.method"), config.Millis("http.request.timeout.ms")
	c.batchSize = int(min(config.Int("batch.max.size"), maxBatchRecords))
	c.confluent = confluentOf(config)
	var proxyErr error
	proxy := plugin.ProxyURL(config.String("http.proxy.host"), config.Int("http.proxy.port"))
	c.dial, proxyErr = host.Proxied("http.proxy.host", proxy, config.String("http.proxy.user"), config.String("http.proxy.password"))
	problems := []error{c.setURL(config.String(confluentURLName)), c.trust(truststoreName, config.String(truststoreName)), proxyErr}
	for header := range strings.SplitSeq(config.String("headers"), config.String("header.separator")) {
		if name, value, found := strings.Cut(header, ":"); found {
			problems = append(problems, c.setHeader("headers", strings.TrimSpace(name), strings.TrimSpace(value)))
		} else if strings.TrimSpace(header) != "" {
			problems = append(problems, plugin.Invalid("headers", "must list headers as NAME:VALUE"))
		}
	}
	if config.String("auth.type") == "BASIC" {
		login := config.String("connection.user") + ":" + config.String("connection.password")
		c.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login)))
	}
	refuse := func(failed bool, setting, message string) {
		if failed {
			problems = append(problems, plugin.Invalid(setting, "%s", message))
		}
	}
	refuse(strings.Contains(config.String(confluentURLName), "${"), confluentURLName, "must not have a variable such as ${topic} or ${key}")
	refuse(strings.Contains(config.String("headers"), "${"), "headers", "must not have a variable such as ${topic} or ${key}")
	refuse(c.confluent.skipsRefused && config.String("errors.tolerance") != "all",
		"behavior.on.error", "skips records, so it needs errors.tolerance=all")
	return c, errors.Join(problems...)
}

func confluentOf(config *plugin.Config) *confluent {
	topic := func(prefix string) reportTopic {
		return reportTopic{
			strings.ReplaceAll(config.String(prefix+"name"), "${connector}", config.String("name")),
			config.String(prefix+"value.format") == "json",
		}
	}
	c := &confluent{
		asJSON: config.String("request.body.format") == "json", results: topic(resultsPrefix), errors: topic(errorsPrefix),
		skipsNull: config.String("behavior.on.null.values") != "fail", skipsRefused: config.String("behavior.on.error") != "fail",
	}
	if !c.asJSON {
		c.prefix, c.separator, c.suffix = config.String("batch.prefix"), config.String("batch.separator"), config.String("batch.suffix")
		if config.IsEmpty("batch.separator") {
			c.separator = ""
		}
	} else if config.Int("batch.max.size") > 1 || config.Bool("batch.json.as.array") {
		c.prefix, c.separator, c.suffix = "[", ",", "]"
	}
	return c
}

func (c *confluent) skips(r *plugin.SinkRecord) bool {
	return c != nil && c.skipsNull && r.Value.Value.IsNull()
}

func (c *confluent) reports() bool { return c != nil && c.results.name+c.errors.name != "" }

// payloadOf is like connector.payloadOf.
func (c *confluent) payloadOf(from origin, records []*plugin.SinkRecord) (payload, error) {
	p, ids := payload{contentType: textType, body: []byte(c.prefix)}, sha256.New()
	if c.asJSON {
		p.contentType = jsonType
	}
	for _, r := range records {
		text, err := c.textOf(r.Value)
		if p.records > 0 && (err != nil || len(p.body)+len(text) > maxBatchBytes) {
			break
		} else if err != nil {
			return p, err
		} else if p.records > 0 {
			p.body = append(p.body, c.separator...)
		}
		p.id = from.recordID(r)
		ids.Write([]byte(p.id))
		p.body, p.records = append(p.body, text...), p.records+1
	}
	p.body = append(p.body, c.suffix...)
	if p.records > 1 {
		p.id = fmt.Sprintf("batch_%x", ids.Sum(nil)[:16])
	}
	return p, nil
}

func (c *confluent) textOf(value data.Datum) ([]byte, error) {
	switch {
	case value.Value.IsNull():
		return nil, errors.New("the record is a tombstone: set behavior.on.null.values to ignore, to leave those out")
	case c.asJSON:
		return convert.AppendJSON(nil, value)
	case value.Value.Kind() == data.KindBytes && (value.Schema == nil || value.Schema.Name == ""):
		return value.Value.Bytes(), nil
	}
	return convert.AppendText(nil, value)
}

// ReportTopics implements plugin.Reporter.
func (c *connector) ReportTopics() map[string]string {
	topics := map[string]string{}
	if c.confluent.reports() {
		for prefix, t := range map[string]reportTopic{resultsPrefix: c.confluent.results, errorsPrefix: c.confluent.errors} {
			if t.name != "" {
				topics[prefix+"name"] = t.name
			}
		}
	}
	return topics
}

// reportResults writes the responses of a partition's turn. Each is committed with the position after its record.
func (r *topicRun) reportResults(ctx context.Context, i int) error {
	if !r.confluent.reports() {
		return nil
	}
	in := &r.inputs[i]
	for n, a := range in.results {
		if err := r.report(ctx, r.confluent.results, in.from, in.records[n], a); err != nil {
			return err
		}
		r.task.Advance(i, int64(in.records[n].Raw.Offset)+1)
	}
	return nil
}

// reportRefusal applies behavior.on.error to a partition's first record, before it is rejected.
func (r *topicRun) reportRefusal(ctx context.Context, in *input) error {
	switch {
	case r.confluent == nil:
		return nil
	case !r.confluent.skipsRefused:
		return fmt.Errorf("offset %d of partition %d of %q: %w. To skip such records, set behavior.on.error to log and errors.tolerance to all",
			in.records[0].Raw.Offset, in.from.partition, in.records[0].Topic, in.last.cause)
	}
	return r.report(ctx, r.confluent.errors, in.from, in.records[0], in.last)
}

// report writes the response to a record, if there is one and a topic for it.
func (r *topicRun) report(ctx context.Context, to reportTopic, from origin, of *plugin.SinkRecord, a answer) error {
	if to.name == "" || a.status == 0 {
		return nil
	}
	task, can := r.task.(plugin.ReportingTask)
	if !can {
		return errors.New("internal error: the task cannot write responses")
	}
	if to.asJSON {
		a.body = appendString(nil, []byte(strings.ToValidUTF8(string(a.body), "\uFFFD")))
	}
	report := &plugin.Record{Topic: to.name, Key: data.Datum{Value: data.Bytes(of.Raw.Key)}, Value: data.Datum{Value: data.Bytes(a.body)}}
	for _, h := range [][2]string{
		{"input_record_topic", of.Topic},
		{"input_record_partition", strconv.Itoa(int(from.partition))},
		{"input_record_offset", strconv.FormatInt(int64(of.Raw.Offset), 10)},
		{"input_record_timestamp", strconv.FormatInt(of.Timestamp, 10)},
		{"status_code", strconv.Itoa(a.status)},
		{"truncated", strconv.FormatBool(a.cut)},
	} {
		report.Headers = append(report.Headers, plugin.Header{Name: h[0], Datum: data.Datum{Value: data.String(h[1])}})
	}
	return task.WriteReport(ctx, report)
}
