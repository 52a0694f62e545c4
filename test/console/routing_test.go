package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// markup becomes an element if a page takes it for HTML.
const markup = "</code></textarea><img src=x onerror=alert(1)>"

// finder opens one match with Enter, pressed before the list has caught up, and another with a click.
func finder(t *testing.T, s *harness.Server, b *browser) {
	command(t, s, "", "topic", "create", "scans")
	command(t, s, "", "queue", "create", "parcels")
	b.to("node", "This node")
	b.until(`document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "/", bubbles: true }))`) // chromedp would also type it
	b.until(`document.querySelector("#found a")`)
	check(t, chromedp.Do(b.ctx, chromedp.KeyEvent("scans\r")))
	b.until(`location.pathname + location.search === "/topic?name=scans" && document.readyState === "complete"`)
	b.press(".find")
	b.fill(".palette input", "parcels")
	b.press(`#found a[href$="parcels"]`)
	b.until(`location.pathname + location.search === "/queue?name=parcels"`)
}

// route binds a queue by headers, publishes through the binding, and removes a client's binding.
func route(t *testing.T, s *harness.Server, b *browser) {
	conn, err := amqp.Dial(s.AMQP())
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	_, err = ch.QueueDeclare("paid", true, false, false, false, nil)
	check(t, err)
	check(t, ch.QueueBind("paid", "", "amq.headers", false, amqp.Table{"n": int16(7), "x-match": "any"})) // JSON has no such type
	b.to("exchange?name=amq.headers", `{"n":7,"x-match":"any"}`)
	b.press(`[value="unbind"]`)
	b.see("No bindings")

	b.press(`[data-ask="bind"]`)
	b.fill(`#bind [name="queue"]`, "paid")
	b.fill(`#bind [name="arguments"]`, `{"kind": "`+markup+`"}`)
	b.press("#bind .primary")
	b.see(`{"kind":"` + markup + `"}`)
	b.shoot("exchange")

	b.press(`[data-ask="publish"]`)
	b.fill(`#publish [name="key"]`, "order.1")
	b.fill(`#publish [name="value"]`, "twelve euros")
	b.fill(`#publish [name="content-type"]`, "text/plain")
	b.press("#publish .primary")
	b.see("no queue got it")
	b.fill(`#publish [name="headers"]`, `{"kind": "`+markup+`", "n": 9007199254740993}`)
	b.shoot("publish")
	b.press("#publish .primary")
	b.see("1 message was published")
	d, ok, err := ch.Get("paid", true)
	check(t, err)
	if !ok || string(d.Body) != "twelve euros" || d.RoutingKey != "order.1" || d.ContentType != "text/plain" ||
		d.Headers["n"] != int64(9007199254740993) || d.MessageCount != 0 {
		t.Errorf("the queue has %+v", d)
	}
}

// evolve registers two versions of a schema, and writes a record that a consumer can decode.
func evolve(t *testing.T, s *harness.Server, b *browser) {
	order := func(more string) string {
		return `{"type":"record","name":"Order","doc":"` + markup + `","fields":[{"name":"id","type":"long"}` + more + `]}`
	}
	command(t, s, "", "topic", "create", "sold")
	b.to("schemas", "Register a schema")
	b.press(`[data-ask="register"]`)
	b.fill(`#register [name="name"]`, "sold-value")
	b.fill(`#register [name="schema"]`, order(""))
	b.press("#register .primary")
	b.see("The schema is version 1 of sold-value")
	b.press(`[data-ask="register"]`)
	b.until(`document.querySelector('#register [name="schema"]').value.includes('"Order"') && !document.querySelector("img[onerror]")`)
	b.fill(`#register [name="schema"]`, order(`,{"name":"note","type":"string"}`))
	b.press("#register .primary")
	b.see("incompatible")
	b.shoot("register")
	b.fill(`#register [name="schema"]`, order(`,{"name":"note","type":"string","default":"none"}`))
	b.press("#register .primary")
	b.see("The schema is version 2 of sold-value")

	b.to("messages?name=sold", "Write…")
	b.press("[data-ask=again]")
	b.fill("#again [name=value]", "plain text")
	b.press("#again .primary")
	b.see("The value does not match schema")
	b.shoot("write")
	b.fill("#again [name=value]", `{"id": 7}`)
	b.press("#again .primary")
	b.see("1 message was written")
	if got, errs, _ := s.CLI("", "consume", "sold", "--exit", "--decode"); strings.TrimSpace(got) != `{"id":7,"note":"none"}` {
		t.Errorf("the topic has %q %s", got, errs)
	}
}

// links sets a shovel that logs in, changes it without its password, and federates an exchange.
func links(t *testing.T, s *harness.Server, b *browser) {
	const noPassword = `!document.documentElement.outerHTML.includes("guest:guest")`
	command(t, s, "", "queue", "create", "outbox")
	command(t, s, "one\n", "produce", "outbox")
	b.to("shovels", "No shovels yet")
	b.press(`[data-ask="set"]`)
	b.fill(`#set [name="name"]`, markup)
	b.fill(`#set [name="src-uri"]`, strings.TrimSuffix(s.AMQP(), "/"))
	b.fill(`#set [name="dest-uri"]`, "amqp://")
	b.fill(`#set [name="dest-queue"]`, "inbox")
	b.fill(`#set [name="more"]`, `{"reconnect-delay": 0.5}`)
	b.press("#set .primary")
	b.see("Must specify 'src-exchange' or 'src-queue'")
	b.fill(`#set [name="src-queue"]`, "outbox")
	b.press("#set .primary")
	b.see("The shovel " + markup + " was set")
	b.reach("messages?name=inbox", "one")
	b.reach("shovels", "running")
	b.until(noPassword)
	b.shoot("shovels")

	b.press(`#rows [data-ask="set"]`)
	b.until(`document.querySelector('#set [name="more"]').value === '{"reconnect-delay":0.5}'`)
	b.fill(`#set [name="dest-queue"]`, "elsewhere")
	b.shoot("shovel-form")
	b.press("#set .primary")
	b.see("was set")
	b.reach("queues", "elsewhere") // the changed shovel has logged in and declared it
	b.to("shovels", "outbox")
	b.press(`#rows [data-ask="delete"]`)
	b.press("#delete .primary")
	b.see("No shovels yet")

	b.to("upstreams", "No upstreams yet")
	b.press(`[data-ask="set"]`)
	b.fill(`#set [name="name"]`, "hq")
	b.fill(`#set [name="uri"]`, s.AMQP()+"%2F")
	b.fill(`#set [name="exchange"]`, "amq.direct")
	b.press("#set .primary")
	b.see("The upstream hq was set")
	post(t, b.base+"put-policy", url.Values{
		"name":       {"hq"},
		"pattern":    {"^amq.fanout$"},
		"apply-to":   {"exchanges"},
		"definition": {`{"federation-upstream":"hq"}`},
	}.Encode())
	b.reach("upstreams", "running")
	b.see("exchange amq.fanout")
	b.until(noPassword)
	b.shoot("upstreams")
	b.press(`#rows [data-ask="delete"]`)
	b.press("#delete .primary")
	b.see("No upstreams yet")
}

// transfer imports a file after its plan, and finds its queue in an export.
func transfer(t *testing.T, s *harness.Server, b *browser) {
	exported := func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.HTTP()+"/export", http.NoBody)
		check(t, err)
		status, _, file := send(t, r)
		if status != http.StatusOK {
			t.Fatalf("the export has the status %d", status)
		}
		return strings.Contains(file, "imported ")
	}
	file := `{"queues": [{"name": "imported ` + markup + `", "vhost": "/", "durable": true}, {"name": "lost", "vhost": "/", "arguments": 5}]}`
	b.to("definitions", "Export everything")
	b.until(`(() => { const chosen = new DataTransfer(), input = document.querySelector("#file"); chosen.items.add(new File([` + quote(file) + `], "d.json"));
		input.files = chosen.files; input.dispatchEvent(new Event("change")); return input.form.definitions.value; })()`)
	b.shoot("definitions")
	b.press("#import .primary")
	b.see("1 to create, 0 unchanged, 1 refused")
	b.see("imported " + markup)
	b.shoot("plan")
	if exported() {
		t.Error("the plan has created the queue")
	}
	b.press(`[action="import"] .primary`)
	b.see("1 definition imported, 1 refused")
	b.shoot("import")
	if !exported() {
		t.Error("the export lacks the imported queue")
	}
}
