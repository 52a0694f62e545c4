package sns

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

const (
	topicPrefix = "arn:aws:sns:us-east-1:000000000000:"
	queuePrefix = "arn:aws:sqs:us-east-1:000000000000:"
)

// client calls a service that has its own broker. It is also the service's authorizer.
type client struct {
	t      *testing.T
	broker *broker.Broker
	server *aws.Server
	denied atomic.Value // the one permission that is missing, as "action name"
}

func newClient(t *testing.T) *client { return newClientOf(t, brokertest.Running(t)) }

func newClientOf(t *testing.T, b *broker.Broker) *client {
	c := &client{t: t, broker: b}
	c.server = aws.New(aws.Options{Services: []aws.Service{New(Options{Broker: c.broker, Access: c})}, Definitions: c.broker})
	return c
}

func (c *client) Authorize(_ access.Principal, a access.Action, r access.Resource) error {
	if c.denied.Load() == a.String()+" "+r.Name {
		return access.ErrDenied
	}
	return nil
}

// ask sends an unsigned request with parameters of the form name=value, and returns the answer.
func (c *client) ask(action string, parameters ...string) string {
	form := url.Values{"Action": {action}, "Version": {"2010-03-31"}}
	for _, p := range parameters {
		name, value, _ := strings.Cut(p, "=")
		form.Set(name, value)
	}
	r := httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://localhost/", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.RemoteAddr = "127.0.0.1:1"
	w := httptest.NewRecorder()
	c.server.ServeHTTP(w, r)
	return html.UnescapeString(w.Body.String())
}

// want asks, and fails unless the answer has this part.
func (c *client) want(part, action string, parameters ...string) string {
	c.t.Helper()
	answer := c.ask(action, parameters...)
	if !strings.Contains(answer, part) {
		c.t.Fatalf("%s %.300q: %.900s\nwant %s", action, parameters, answer, part)
	}
	return answer
}

func (c *client) ok(action string, parameters ...string) string {
	c.t.Helper()
	return c.want("</"+action+"Response>", action, parameters...)
}

// elements returns the text of the answer's elements of a name.
func elements(answer, name string) (all []string) {
	for _, m := range regexp.MustCompile("<"+name+">([^<]*)<").FindAllStringSubmatch(answer, -1) {
		all = append(all, m[1])
	}
	return all
}

// with appends the parameter Attributes, given as name=value.
func with(parameters []string, attributes ...string) []string {
	for i, a := range attributes {
		name, value, _ := strings.Cut(a, "=")
		entry := "Attributes.entry." + string(rune('1'+i))
		parameters = append(parameters, entry+".key="+name, entry+".value="+value)
	}
	return parameters
}

// topic creates a topic and returns the parameter that names it.
func (c *client) topic(name string, attributes ...string) string {
	c.t.Helper()
	return "TopicArn=" + elements(c.ok("CreateTopic", with([]string{"Name=" + name}, attributes...)...), "TopicArn")[0]
}

// queue declares a queue, which is a FIFO queue if its name says so.
func (c *client) queue(name string, change ...func(*queues.QueueSettings)) {
	c.t.Helper()
	spec := &broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()}
	spec.Settings.Grouped = strings.HasSuffix(name, ".fifo")
	for _, fn := range change {
		fn(&spec.Settings)
	}
	c.await(func(done func(error)) {
		c.broker.DeclareQueue(nil, spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	})
}

func (c *client) await(start func(done func(error))) {
	c.t.Helper()
	if err := broker.Await(start); err != nil {
		c.t.Fatal(err)
	}
}

func subscribing(topic, queue string, attributes ...string) []string {
	return with([]string{topic, "Protocol=sqs", "Endpoint=" + queuePrefix + queue}, attributes...)
}

// subscribe subscribes a queue, which it declares if needed, and returns the parameter that names the
// subscription.
func (c *client) subscribe(topic, queue string, attributes ...string) string {
	c.t.Helper()
	c.queue(queue)
	return "SubscriptionArn=" + elements(c.ok("Subscribe", subscribing(topic, queue, attributes...)...), "SubscriptionArn")[0]
}

// bodies returns the bodies in a queue's log.
func (c *client) bodies(queue string) []string {
	c.t.Helper()
	return c.bodiesIn(c.broker.Queue("", queue).Partition())
}

func (c *client) bodiesIn(p *shard.Partition) []string {
	c.t.Helper()
	c.await(func(done func(error)) { c.broker.ReadBarrier(p.Shard(), done) })
	log, err := p.Log()
	if err != nil {
		c.t.Fatal(err)
	}
	all, err := brokertest.ReadValues(p, log.LogStartOffset())
	if err != nil {
		c.t.Fatal(err)
	}
	return all
}

func (c *client) holds(queue string, want ...string) {
	c.t.Helper()
	if got := c.bodies(queue); !slices.Equal(got, want) {
		c.t.Errorf("%s holds %q, want %q", queue, got, want)
	}
}
