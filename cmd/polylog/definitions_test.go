package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/cli"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// polylog runs command lines against a server of this process.
type polylog struct {
	t    *testing.T
	http string
	s    *server.Server
}

func start(t *testing.T) *polylog {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "", "127.0.0.1:0"
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, Logger: testlog.New(t), FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &polylog{t, s.Address("http", false), s}
}

// run runs a command and returns what it said.
func (p *polylog) run(in string, args ...string) (out, errs string, code int) {
	p.t.Helper()
	var o, e bytes.Buffer
	app := &cli.App{In: strings.NewReader(in), Out: &o, Err: &e, Environ: []string{"POLYLOG_HTTP=" + p.http}}
	code = app.Run(p.t.Context(), args)
	return o.String(), e.String(), code
}

// want runs a command line that must succeed and print the wanted texts.
func (p *polylog) want(line, in string, want ...string) {
	p.t.Helper()
	out, errs, code := p.run(in, strings.Fields(line)...)
	if code != 0 {
		p.t.Fatalf("polylog %s: exit %d, %s", line, code, errs)
	}
	for _, w := range want {
		if !strings.Contains(out, w) {
			p.t.Errorf("polylog %s: no %q in\n%s", line, w, out)
		}
	}
}

func (p *polylog) publish(queue, value string) {
	p.t.Helper()
	p.publishLater(queue, value, 0)
}

// publishLater publishes with a delay in ms.
func (p *polylog) publishLater(queue, value string, delay int64) {
	p.t.Helper()
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Timestamp: 1_700_000_000_000, Value: []byte(value)})
	batch, err := b.AppendTo(nil)
	if err != nil {
		p.t.Fatal(err)
	}
	done := make(chan error, 1) // it may be answered before Publish returns
	to := p.s.Broker().Queue("/", queue)
	p.s.Broker().Queues.Publish(&queues.Publish{
		Batch:   batch,
		Targets: []*queues.Queue{to},
		Info:    queues.BatchInfo{Delay: delay},
		Done:    func(x *queues.Publish) { done <- x.Err },
	})
	if err := <-done; err != nil {
		p.t.Fatal(err)
	}
}

// TestDefinitionsByCommandLine works with queues, exchanges, bindings, vhosts and
// users by the command line alone.
func TestDefinitionsByCommandLine(t *testing.T) {
	p := start(t)
	p.want("queue list -o json", "", "[]\n")
	p.want("queue create dead a//b", "", "queue dead created\nqueue a//b created\n")
	p.want("queue create work --dead-letter-queue dead --max-priority 5 --ttl 1h -a x-overflow=drop-head", "", "queue work created")
	p.want("queue create dead", "", "queue dead exists already")
	p.want("queue describe work -o yaml", "", "x-dead-letter-routing-key: dead", "x-message-ttl: 3600000",
		"x-overflow: drop-head", "durable: true")
	p.want("exchange create orders --type topic", "", "exchange orders created")
	p.want("binding create orders work dead --key order.#", "", "queue work bound\nqueue dead bound\n")
	p.want("binding create amq.fanout orders --to-exchange", "", "exchange orders bound")
	p.want("binding list", "", "orders       work          queue      order.#", "amq.fanout   orders        exchange")
	p.want("binding delete orders dead --key order.#", "", "queue dead unbound")
	p.want("exchange list", "", "(default)", "amq.topic", "orders               topic")
	p.want("exchange describe orders", "", "durable")
	p.publish("dead", "one")
	p.publish("dead", "two\nlines")
	p.want("queue list -o wide", "", "dead   2", "durable", `"x-max-priority":5`)
	p.want("queue peek dead -n 5 -o wide", "", "0        2023-11-14T22:13:20Z", `"two\nlines"`)
	p.want("queue redrive dead --to work -n 1", "", "1 message moved from queue dead to work")
	p.want("queue redrive dead --to work", "", "1 message moved")
	p.want("queue purge work", "", "queue work purged of 2 messages")
	p.want("queue delete work a//b", "", "queue work deleted, with 0 messages\nqueue a//b deleted")
	p.want("queue create later", "")
	p.publishLater("later", "tomorrow", 86_400_000)
	p.publishLater("later", "the day after", 2*86_400_000)
	p.want("schedule list later", "", "OFFSET   AT", "\n0        2", "\n1        2")
	p.want("schedule now later 1", "", "message 1 of queue later delivered")
	p.want("schedule cancel later 0", "", "message 0 of queue later cancelled")
	p.want("schedule list later -o json", "", "[]\n")
	p.want("queue peek later", "", "the day after")
	p.want("policy set short ^dea max-length=5 retry-first-ms=100", "", "policy short set")
	p.want("policy list", "", `short   ^dea      queues     0          {"max-length":5,"retry-first-ms":100}`)
	p.want("policy delete short", "", "policy short deleted")
	p.want("policy set all .* max-length=9 --operator --priority 2", "", "policy all set")
	p.want("policy list --operator", "", "all    .*        queues     2")
	p.want("exchange delete orders", "", "exchange orders deleted")
	p.want("vhost create acme --description customers", "", "vhost acme created")
	p.want("vhost create acme --description customers", "", "vhost acme changed")
	p.want("vhost ls", "", "acme   customers")
	p.want("queue create q --vhost acme --transient", "", "queue q created")
	p.want("queue list --vhost acme", "", "q      0")
	p.want("user create app --tag monitoring", "secret\n", "user app created")
	p.want("permission set app --vhost acme --configure ^app-", "", "permissions of user app set in vhost acme")
	p.want("permission list", "", "app     acme    ^app-       .*      .*")
	p.want("user list", "", "app     monitoring      acme")
	if !p.s.Broker().Metadata.Authenticate("app", "secret", false) {
		t.Error("the user cannot log in")
	}
	p.want("user create app", "\xff\xfeg\x00e\x00h\x00\r\x00\n\x00", "user app changed")
	if !p.s.Broker().Metadata.Authenticate("app", "geh", false) {
		t.Error("a password that PowerShell has saved is another one")
	}
	if _, errs, code := p.run("gr\xfcn\n", "user", "create", "app"); code != 2 || !strings.Contains(errs, "not UTF-8") {
		t.Errorf("a password in Windows-1252: exit %d, %s", code, errs)
	}
	p.want("permission clear app --vhost acme", "", "cleared")
	p.want("user delete app", "", "user app deleted")
	p.want("vhost protect acme", "", "vhost acme is protected")
	if _, errs, code := p.run("", "vhost", "delete", "acme"); code != 5 || !strings.Contains(errs, "'polylog vhost unprotect'") {
		t.Errorf("deleting a protected vhost: exit %d, %s", code, errs)
	}
	p.want("vhost unprotect acme", "", "vhost acme is no longer protected")
	p.want("vhost delete acme", "", "vhost acme deleted")
}

// TestPublishByCommandLine publishes lines, and bytes that are no text.
func TestPublishByCommandLine(t *testing.T) {
	p := start(t)
	p.want("exchange create orders --type topic", "")
	p.want("queue create paid", "")
	p.want("binding create orders paid --key order.#", "")
	p.want("exchange publish orders -k order.7 -H team=x", "one\r\ntwo\n", "2 messages published to exchange orders\n")
	p.want("exchange publish orders -k other", "three", "1 message published to exchange orders, of which no queue got 1\n")
	p.want("exchange publish amq.default -k paid --whole", "\x00\xff\n", "1 message published")
	p.want("queue peek paid -o wide", "", "team=x", "one\n", "two\n", "base64:AP8K")
	if _, errs, code := p.run("x", "exchange", "publish", "none"); code != 5 || !strings.Contains(errs, "no exchange 'none'") {
		t.Errorf("no exchange: exit %d, %s", code, errs)
	}
}

func TestConnectionsByCommandLine(t *testing.T) {
	p := start(t)
	c, err := p.s.AMQP().Connect(t.Context(), &client.Login{Vhost: "/", Mechanisms: []string{client.Inside}, Name: "billing"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Abort()
	p.want("connection list", "", "NAME", "billing")
	p.want("connection ls -o wide", "", "running")
	out, _, _ := p.run("", "connection", "list", "-o", "json")
	var list []struct{ Name string }
	if err := json.Unmarshal([]byte(out), &list); err != nil || len(list) != 1 {
		t.Fatalf("%v in %s", err, out)
	}
	_, errs, code := p.run("", "connection", "close", list[0].Name, "nobody")
	if code != 4 || !strings.Contains(errs, "connection nobody: ") || !strings.Contains(errs, "nothing was changed") {
		t.Errorf("one that is not there: exit %d, %s", code, errs)
	}
	if out, errs, code := p.run("", "connection", "close", list[0].Name); code != 0 || out != "connection "+list[0].Name+" closed\n" {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	if _, _, err := c.Next(); err == nil {
		t.Error("the client is still connected")
	}
	p.want("connection list -o json", "", "[]\n")
}

// TestTopicsAreNoQueues: a topic can be used as a queue, but was not declared as one.
func TestTopicsAreNoQueues(t *testing.T) {
	p := start(t)
	p.want("topic create orders -p 2 -b "+p.s.Address("kafka", false), "", "created")
	p.want("queue create orders", "", "orders is a topic already, and can be used as a queue\n")
	p.want("queue list -o json", "", "[]\n")
	for _, verb := range []string{"describe", "delete", "purge"} {
		_, errs, code := p.run("", "queue", verb, "orders")
		if want := "no queue 'orders' in vhost '/', but a topic\n  use 'polylog topic' for topics"; code != 4 || !strings.Contains(errs, want) {
			t.Errorf("queue %s: exit %d, %s", verb, code, errs)
		}
	}
}

// TestPrintWhatWasSet: a setting that was changed while the server runs is shown.
func TestPrintWhatWasSet(t *testing.T) {
	p := start(t)
	p.want("config print", "", "memory.refuse-above                   60%")
	p.want("config set memory.refuse-above 90%", "", "memory.refuse-above is 90%")
	p.want("config print", "", "90%", "config set, until the server stops")
	p.want("config set log.retention.ms 86400000", "", "log.retention.ms is 86400000")
	p.want("config print", "", "86400000", "dynamic broker setting, stored")
	p.want("config print -o yaml", "", "memory.refuse-above: 90%")
	for key, want := range map[string]string{"memory.refuse-abov": "did you mean memory.refuse-above?", "memory.cache": "without a restart"} {
		if _, errs, code := p.run("", "config", "set", key, "1%"); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("config set %s: exit %d, %s", key, code, errs)
		}
	}
	if _, errs, code := p.run("", "config", "print", "--http", "127.0.0.1:1"); code != 3 {
		t.Errorf("a server that was asked for by name and is not there: exit %d, %s", code, errs)
	}
	p.http = "127.0.0.1:1"
	p.want("config print", "", "60%")
}

// TestRedriveInSteps moves more messages than one request does.
func TestRedriveInSteps(t *testing.T) {
	p := start(t)
	p.want("queue create dead work", "")
	var b record.Builder
	b.Reset(record.Template(record.None))
	for range 100 {
		b.Add(record.Record{Timestamp: 7, Value: []byte("x")})
	}
	batch, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1) // it may be answered before Publish returns
	for range 250 {
		p.s.Broker().Queues.Publish(&queues.Publish{
			Batch:   bytes.Clone(batch),
			Targets: []*queues.Queue{p.s.Broker().Queue("/", "dead")},
			Done:    func(x *queues.Publish) { done <- x.Err },
		})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	p.want("queue redrive dead --to work --num 15000", "", "15000 messages moved from queue dead to work")
	p.want("queue redrive dead --to work", "", "10000 messages moved from queue dead to work")
	p.want("queue redrive dead --to work", "", "0 messages moved from queue dead to work")
}

// TestRefusalsByCommandLine checks error messages and exit codes.
func TestRefusalsByCommandLine(t *testing.T) {
	p := start(t)
	p.want("queue create dead later", "")
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"queue describe none", 4, "no queue 'none' in vhost '/'"},
		{"queue list --vhost none", 4, "no vhost 'none'"},
		{"queue create dead --max-length 5", 5, "inequivalent arg 'x-max-length' for queue 'dead' in vhost '/'"},
		{"queue create x -a y", 2, "is not name=value"},
		{"queue redrive dead", 2, "--to must name"},
		{"queue redrive dead --to later -n -1", 2, "--num is -1"},
		{"queue redrive dead --to none", 4, "no queue 'none'"},
		{"queue redrive dead --to dead", 5, "to itself"},
		{"queue peek dead -n 0", 2, "--num is 0"},
		{"queue list --http=", 2, "--http is empty"},
		{"exchange create amq.x", 5, "reserved"},
		{"binding create none dead", 4, "no exchange 'none'"},
		{"schedule now later 7", 4, "is not scheduled"},
		{"schedule now later x", 2, "is not an offset"},
		{"policy set p ( max-length=5", 5, "the pattern"},
		{"policy set p x max-lengt=5", 5, "not recognised as policy settings: max-lengt"},
		{"policy delete none", 4, "policy 'none' not found"},
		{"user create nobody", 2, "the input has no password"},
		{"user list --user app:wrong", 5, "wrong name or password"},
		{"queue list --http 127.0.0.1:1", 3, "polylog serve"},
	} {
		if _, errs, code := p.run("", strings.Fields(c.line)...); code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("polylog %s: exit %d, %s; want %d, %s", c.line, code, errs, c.code, c.want)
		}
	}
}

// TestDefinitionsTravel exports the definitions of one server and imports them
// into another.
func TestDefinitionsTravel(t *testing.T) {
	from, to := start(t), start(t)
	from.want("vhost create blue", "")
	from.want("exchange create x --type topic --vhost blue", "")
	from.want("policy set p ^q max-length=9 --vhost blue", "")
	file := filepath.Join(t.TempDir(), "definitions.json")
	from.want("definitions export "+file, "")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file with hashes of passwords: %v, %v", info, err)
	}
	to.want("definitions import "+file, "", "imported")
	to.want("definitions import "+file, "", "imported") // again: nothing to do
	to.want("exchange describe x --vhost blue", "", "topic")
	to.want("definitions export --vhost blue", "", `"name": "x"`, `"max-length": 9`)
	_, errs, code := to.run(`{"queues":[{"name":"taken","vhost":"/"}],"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{}}]}`, "definitions", "import", "-")
	if code != 5 || !strings.Contains(errs, "1 definition could not be imported:\nshovel 's' in vhost '/'") {
		t.Errorf("exit %d, %s", code, errs)
	}
	to.want("queue describe taken", "")
	to.want("definitions import - --skip-unsupported",
		`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{}}]}`, "shovel 's' in vhost '/'")
	for want, args := range map[string][]string{
		"is not JSON":  {"definitions", "import", "-"},
		"no such file": {"definitions", "import", "nowhere.json"},
		"Login failed": {"definitions", "export", "-u", "guest:wrong"},
	} {
		if _, errs, code := to.run("{", args...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("polylog %s: exit %d, %s", strings.Join(args, " "), code, errs)
		}
	}
}
