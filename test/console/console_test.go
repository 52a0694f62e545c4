package console

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestConsole does the daily tasks, one after the other in one browser.
func TestConsole(t *testing.T) {
	s := harness.Start(t)
	b := open(t, s.Address("http"))
	t.Run("a poison message is found, mended and sent back", func(t *testing.T) { b.t = t; mend(t, s, b) })
	t.Run("what SQS gave up is shown", func(t *testing.T) { b.t = t; givenUp(t, s, b) })
	t.Run("a group that is behind is moved", func(t *testing.T) { b.t = t; move(t, s, b) })
	t.Run("a topic is made, followed, written to and decoded", func(t *testing.T) { b.t = t; follow(t, s, b) })
	t.Run("a search continues by itself", func(t *testing.T) { b.t = t; search(t, s, b) })
	t.Run("a queue is subscribed to an SNS topic", func(t *testing.T) { b.t = t; subscribe(t, s, b) })
	t.Run("the finder opens its matches", func(t *testing.T) { b.t = t; finder(t, s, b) })
	t.Run("a message is published through a binding with arguments", func(t *testing.T) { b.t = t; route(t, s, b) })
	t.Run("a schema is registered, and encodes what is written", func(t *testing.T) { b.t = t; evolve(t, s, b) })
	t.Run("a shovel and an upstream are set without showing a password", func(t *testing.T) { b.t = t; links(t, s, b) })
	t.Run("definitions are planned, imported and exported", func(t *testing.T) { b.t = t; transfer(t, s, b) })
	t.Run("a login may do what it may", func(t *testing.T) { b.t = t; login(t, s, b) })
	b.t = t
	b.quiet()
}

// subscribe creates an SNS topic, and adds, changes and deletes a subscription whose filter looks like HTML.
func subscribe(t *testing.T, s *harness.Server, b *browser) {
	const filter = `{"kind": ["</code><img src=x onerror=alert(1)>"]}`
	command(t, s, "", "queue", "create", "billing", "--type", "sqs")
	b.to("exchanges", "Exchanges")
	b.press(`[data-ask="new"]`)
	b.fill(`#new [name="name"]`, "sales")
	b.fill(`#new [name="type"]`, "sns")
	b.press("#new .primary")
	b.see("Fanout exchange and SNS topic")

	b.press(`[data-ask="subscribe"]`)
	b.fill(`#subscribe [name="queue"]`, "billing")
	b.fill(`#subscribe [name="filter"]`, filter)
	b.fill(`#subscribe [name="scope"]`, "MessageBody")
	b.press("#subscribe .primary")
	b.see("on the body " + filter)
	b.see("Wrapped")

	// The form starts with the subscription's values, so the filter stays.
	b.press(`[data-ask="change"]`)
	b.fill(`#change [name="raw"]`, "true")
	b.press("#change .primary")
	b.see("The subscription was changed")
	b.see("on the body " + filter)
	b.until(`document.querySelector("#subscriptions").innerText.includes("Raw") && !document.querySelector("img[onerror]")`)
	b.shoot("sns-topic")

	b.press("#subscriptions .harm")
	b.see("The subscription was deleted")
	b.see("No bindings")
}

// mend has a consumer reject messages, and redrives them with an edited value.
func mend(t *testing.T, s *harness.Server, b *browser) {
	conn, err := amqp.Dial("amqp://guest:guest@" + s.Address("amqp") + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	for name, args := range map[string]amqp.Table{
		"payments.failed": nil,
		"payments":        {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "payments.failed"},
	} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
	}
	deliveries, err := ch.Consume("payments", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		err := ch.PublishWithContext(t.Context(), "", "payments", false, false, amqp.Publishing{
			ContentType: "application/json",
			MessageId:   fmt.Sprint("pay-", i),
			Headers:     amqp.Table{"x-exception-message": fmt.Sprintf("currency eur is unknown (request %d)", i)},
			Body:        fmt.Appendf(nil, `{"id":%d,"currency":"eur"}`, 9007199254740993+i),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := (<-deliveries).Reject(false); err != nil {
			t.Fatal(err)
		}
	}
	b.reach("dead-letters", "3 dead letters, all for one reason")
	b.shoot("dead-letters")
	b.press("#one .edit")
	b.until(`document.querySelector("#one textarea").value.includes('"eur"')`)
	b.fill("#one textarea", "{\"id\": 9007199254740995, \"currency\": \"EUR\"}")
	b.see("currency: \"eur\" → \"EUR\"")
	b.press("#every")
	b.press(".many-back")
	b.see("Redrive 3 messages to payments?")
	b.press("#redrive .primary")
	b.see("3 messages redriven to payments. None were dead-lettered again.")
	for i := range 3 {
		d := <-deliveries
		if want := fmt.Sprintf(`{"id":%d,"currency":"EUR"}`, 9007199254740993+i); string(d.Body) != want || d.MessageId != fmt.Sprint("pay-", i) {
			t.Errorf("message %d came back as %s %s", i, d.MessageId, d.Body)
		}
		if err := d.Ack(false); err != nil {
			t.Fatal(err)
		}
	}
}

// givenUp has a worker of SQS receive a message more often than its queue allows.
func givenUp(t *testing.T, s *harness.Server, b *browser) {
	c := sqs.New(sqs.Options{
		BaseEndpoint: aws.String("http://" + s.Address("aws")), Region: "eu-west-1",
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	})
	create := func(name string, attributes map[string]string) *string {
		out, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
		if err != nil {
			t.Fatal(err)
		}
		return out.QueueUrl
	}
	create("jobs-failed", nil)
	jobs := create("jobs", map[string]string{
		"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:eu-west-1:000000000000:jobs-failed","maxReceiveCount":1}`, "VisibilityTimeout": "0",
	})
	if _, err := c.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: jobs, MessageBody: aws.String("resize 17.png")}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: jobs, WaitTimeSeconds: 1}); err != nil {
			t.Fatal(err)
		}
	}
	b.reach("dead-letters", "Too many failed deliveries")
	b.see("jobs")
}

// move moves a group's offsets past its unread records.
func move(t *testing.T, s *harness.Server, b *browser) {
	client := func(more ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.Address("kafka")), kgo.AllowAutoTopicCreation()}, more...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	p := client()
	produce := func(value string) {
		if err := p.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 50 {
		produce(fmt.Sprint("order ", i))
	}
	billing := []kgo.Opt{
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
	}
	first := client(billing...)
	got := first.PollRecords(t.Context(), 10).Records()
	if err := first.CommitRecords(t.Context(), got...); err != nil || len(got) == 0 {
		t.Fatalf("%d records, %v", len(got), err)
	}
	first.Close()
	b.to("group?name=billing", fmt.Sprintf("%d records unread", 50-len(got)))
	b.fill("#move [name=to]", "end")
	b.see(fmt.Sprintf("%d records will never be consumed", 50-len(got)))
	b.shoot("group")
	b.press("#plan form button")
	b.see("offsets of billing were reset")
	produce("the next one")
	next := client(billing...).PollRecords(t.Context(), 1).Records()
	if len(next) != 1 || string(next[0].Value) != "the next one" {
		t.Errorf("billing goes on with %v", next)
	}
}

// search finds a record that one request does not reach, and then one in any topic.
func search(t *testing.T, s *harness.Server, b *browser) {
	command(t, s, strings.Repeat("hay\n", 25_000)+`{"name":"M\u00fcller"}`+"\n", "produce", "haystack")
	b.to("messages?name=haystack&from=start&find=M%C3%BCller", "1 message.")
	b.to("search", "Find a message")
	b.fill("[name=find]", "müller")
	b.press("form.bar .primary")
	b.see("haystack")
	b.see("retained")
}

// follow makes a topic in the console and watches what a client writes to it.
func follow(t *testing.T, s *harness.Server, b *browser) {
	b.to("topics", "New topic")
	b.press("[data-ask=new]")
	b.fill("#new [name=name]", "clicks")
	b.press("#new .primary")
	b.see("The topic clicks was created")
	b.to("messages?name=clicks", "No messages have been written")
	b.press(".tail")
	b.until(`location.search.includes("follow=yes")`)
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Address("kafka")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.ProduceSync(t.Context(), &kgo.Record{
		Topic: "clicks",
		Key:   []byte("k"),
		Value: []byte("<b>click</b>"),
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.see("<b>click</b>")
	b.shoot("messages")

	b.press("[data-ask=again]")
	b.fill("#again [name=as]", "hex")
	b.fill("#again [name=value]", "54 0a2f6d756773")
	b.press("#again .primary")
	b.see("1 message was written")
	b.press("[data-ask=schema]")
	b.fill("#schema [name=schema]", `{"type":"record","name":"Click","fields":[{"name":"user","type":"long"},{"name":"page","type":"string"}]}`)
	b.shoot("schema")
	b.press("#schema .primary")
	b.see(`{"user":42,"page":"/mugs"}`)
	b.shoot("avro")
	b.press(".bar [data-ask=again]")
	b.fill("#again [name=value]", `{"page": "/cups", "user": 43}`)
	b.press("#again .primary")
	b.see(`{"user":43,"page":"/cups"}`) // in the schema's order, so it was encoded
}

// login logs in under a non-local host name, as a user who may read some queues.
func login(t *testing.T, s *harness.Server, b *browser) {
	b.to("users", "New user")
	b.press("[data-ask=user]")
	b.fill("#user [name=user]", "ann")
	b.fill("#user [name=password]", "secret")
	b.fill("#user [name=tags]", "management")
	b.press("#user .primary")
	b.see("The user ann was created")
	b.press("tr:nth-child(1) [data-ask=permit]:last-of-type, tr:nth-child(1) [data-ask=permit]")
	b.fill("#permit [name=user]", "ann")
	b.fill("#permit [name=read]", "^payments")
	b.press("#permit .primary")
	b.see("The permissions of ann in / were changed")

	here := b.base
	defer func() { b.base = here }()
	_, port, _ := strings.Cut(s.Address("http"), ":")
	b.base = "http://broker.example:" + port + "/"
	b.to("queues", "Password")
	b.shoot("login")
	b.fill("[name=user]", "ann")
	b.fill("[name=password]", "wrong")
	b.press(".login .primary")
	b.see("Wrong user name or password.")
	b.fill("[name=password]", "secret")
	b.press(".login .primary")
	b.see("payments.failed")
	if seen, err := b.has("jobs"); err != nil || seen {
		t.Errorf("ann sees queues that she may not: %v", err)
	}
	b.to("users", "Only administrators may do this")
	b.to("messages?name=jobs", "refused for user 'ann'")
}
