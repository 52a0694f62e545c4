package console

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	bearer        = "Bearer never-in-a-page"
	signingSecret = "whsec_bmV2ZXItaW4tYS1wYWdlLWVpdGhlci0xMjM0NTY3OA=="
)

// endpoint is the target of HTTP sinks. It answers with its status, and keeps the last request that it accepts.
type endpoint struct {
	*httptest.Server
	status atomic.Int32
	last   atomic.Value
}

func newEndpoint(t *testing.T, status int32) *endpoint {
	e := &endpoint{}
	e.status.Store(status)
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		status := int(e.status.Load())
		if status == http.StatusOK {
			e.last.Store(r.Header.Get("Authorization") + " " + string(body))
		}
		w.WriteHeader(status)
		fmt.Fprint(w, awkward)
	}))
	t.Cleanup(e.Close)
	return e
}

func (e *endpoint) await(t *testing.T, want string) {
	t.Helper()
	harness.Eventually(t, func() error {
		if got := e.last.Load(); got != want {
			return fmt.Errorf("the endpoint has received %q, want %q", got, want)
		}
		return nil
	})
}

func command(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("%v: %s", args, errs)
	}
	return out
}

// createConnectors creates a sink that retries, a stopped one, a source, and a deleted source.
func createConnectors(t *testing.T, s *harness.Server) {
	command(t, s, "one\n", "produce", "outgoing")
	sink := []string{
		"connector.class=HttpSink",
		"topics=outgoing",
		"url=" + newEndpoint(t, http.StatusServiceUnavailable).URL + "/" + longName,
		"header.Authorization=" + bearer,
	}
	hook := []string{"connector.class=HttpSource", "topic=outgoing", "signing.secret=" + signingSecret}
	command(t, s, "", append([]string{"connector", "create", "sink " + awkward}, sink...)...)
	command(t, s, "", append([]string{
		"connector", "create", longName, "--stopped", "value.converter=JsonConverter", "transforms=t", "transforms.t.type=InsertField$Value",
		"transforms.t.static.field=f", "transforms.t.static.value=" + awkward,
	}, sink...)...)
	command(t, s, "", append([]string{"connector", "create", "hook"}, hook...)...)
	command(t, s, "", append([]string{"connector", "create", "deleted " + awkward}, hook...)...)
	command(t, s, "", "connector", "delete", "deleted "+awkward)
}

// connectorTour follows one HTTP sink through the console.
type connectorTour struct {
	*browser
	s      *harness.Server
	target *endpoint
}

const tourConnector = "push " + awkward

func TestConnectors(t *testing.T) {
	s := harness.Start(t)
	c := &connectorTour{open(t, s.Address("http")), s, newEndpoint(t, http.StatusOK)}
	command(t, s, `{"id":1}`+"\n", "produce", "orders")
	c.create()
	c.edit()
	c.operate()
	c.quiet()
	for _, action := range []string{"test", "put", "pause", "resume", "stop", "restart", "reset", "delete"} {
		if line := fmt.Sprintf("/%s-connector", action); !strings.Contains(s.Log(), line) {
			t.Errorf("the audit log lacks %s", line)
		}
	}
	if strings.Contains(s.Log(), bearer) || strings.Contains(s.Log(), signingSecret) {
		t.Error("the log has a secret")
	}
}

func setting(name string) string { return fmt.Sprintf(`[name="set.%s"]`, name) }

// beside waits until a text is shown with a setting's input.
func (c *connectorTour) beside(name, text string) {
	c.t.Helper()
	c.until(fmt.Sprintf(`document.querySelector(%s).closest(".setting").innerText.includes(%s)`, quote(setting(name)), quote(text)))
}

// committed waits until the connector's page shows an offset.
func (c *connectorTour) committed(offset int) {
	c.t.Helper()
	c.until(fmt.Sprintf(`[...document.querySelectorAll("#rows td")].map((x) => x.innerText).join() === "orders/0,%d"`, offset))
}

// inspect checks the page's layout, and with secretless that its HTML has no secret.
func (c *connectorTour) inspect(name string, secretless bool) {
	c.t.Helper()
	for _, width := range []int64{390, 1440} {
		check(c.t, chromedp.Do(c.ctx, chromedp.EmulateViewport(width, 900)))
		for _, fault := range inPage[[]string](c.browser, "faults") {
			if !strings.HasPrefix(fault, "status 4") { // some requests are meant to be refused
				c.t.Errorf("%s: %s", name, fault)
			}
		}
		c.shoot(fmt.Sprint("connector-", name, "-", width))
	}
	page, err := chromedp.Run(c.ctx, chromedp.Evaluate[string]("document.documentElement.outerHTML"))
	check(c.t, err)
	if secretless && (strings.Contains(page, bearer) || strings.Contains(page, signingSecret)) {
		c.t.Errorf("the page %s has a secret", name)
	}
}

func (c *connectorTour) stored() (config map[string]string) {
	check(c.t, json.Unmarshal([]byte(command(c.t, c.s, "", "connector", "config", tourConnector)), &config))
	return config
}

func (c *connectorTour) create() {
	c.to("connectors", "No connectors yet")
	c.press("main a.primary")
	c.see("Webhook source")
	c.inspect("classes", true)
	c.fill("textarea", "{\n\"connector.class\": \"HttpSink\",\n}")
	c.press("#connector .primary")
	c.see("line 3: the JSON is invalid")
	c.fill("textarea", "connector.class=HttpSink\ntopics=orders\nulr=x\nheader.Authorization="+bearer+"\ntls.ca.file=\n")
	c.press("#connector .primary")
	c.see("Test connection")
	// The crawler would guess a value for a required input, and the server would call that host.
	c.until(`document.querySelector(".setting:nth-child(2) input").name === "set.url" && !document.querySelector("#connector [required]")`)
	c.fill("#name", tourConnector)
	c.fill(setting("signing.secret"), signingSecret)
	c.fill(setting("timeout.ms"), "soon")
	c.press("#test")
	c.beside("url", "Is required")
	c.beside("timeout.ms", "Must be a whole number") // its group has opened
	c.beside("ulr", "Is not a setting")
	c.inspect("errors", false)

	c.fill(setting("timeout.ms"), "")
	c.fill(setting("ulr"), "")
	c.fill(setting("url"), "http://"+harness.Reserve(c.t))
	c.press("#save")
	c.beside("url", "refused")
	c.fill(setting("url"), c.target.URL)
	c.fill(setting("value.converter"), "org.apache.kafka.connect.json.JsonConverter")
	c.fill(setting("value.converter.schemas.enable"), "false")
	c.press("#steps summary")
	for _, class := range []string{"RegexRouter", "InsertField$Value"} {
		c.fill("#step", "transforms org.apache.kafka.connect.transforms."+class)
		c.press("#add")
		c.see("Transform " + strings.TrimSuffix(class, "$Value"))
	}
	c.press(`[name=remove][value="transforms.RegexRouter."]`)
	c.until(`!document.body.innerText.includes("Transform RegexRouter")`)
	c.fill(setting("transforms.InsertField.static.field"), "note")
	c.until(`document.querySelector("#text").value === "tls.ca.file=\n"`) // an input cannot hold an empty value
	c.fill("#text", "tls.ca.file=\n"+`transforms.InsertField.static.value=two\nlines`)
	c.press("#test")
	c.see("The test has passed")
	c.inspect("passed", false)
	if list := command(c.t, c.s, "", "connector", "list"); strings.Contains(list, "push") {
		c.t.Fatalf("a test has created the connector:\n%s", list)
	}
	c.press("#save")
	c.see("was created")
	c.target.await(c.t, bearer+` {"id":1,"note":"two\nlines"}`)
	c.committed(1)
	c.inspect("running", true)
}

func (c *connectorTour) edit() {
	want := c.stored()
	if value, given := want["tls.ca.file"]; !given || value != "" || want["signing.secret"] != signingSecret {
		c.t.Errorf("the settings are %q", want)
	}
	save := func() {
		c.press("#save")
		c.see("were saved")
		if got := c.stored(); !maps.Equal(got, want) {
			c.t.Errorf("the settings are %q, want %q", got, want)
		}
	}
	c.press("#control a")
	c.see("Keep the stored value")
	c.fill(setting("signing.secret"), "a mistake")
	c.press("#test")
	c.see("have 1 error")
	c.fill(setting("signing.secret"), "") // which goes back to the stored one
	c.fill(setting("timeout.ms"), "20000")
	c.press("#test")
	c.see("The test has passed")
	c.inspect("edit", true)
	want["timeout.ms"] = "20000"
	save()

	c.press("#control a")
	c.press(`[name="keep.signing.secret"]`)
	delete(want, "signing.secret")
	save()
}

func (c *connectorTour) operate() {
	c.target.status.Store(http.StatusServiceUnavailable)
	command(c.t, c.s, `{"id":2}`+"\n", "produce", "orders")
	c.to("connectors", "Unhealthy")
	c.see("503")
	c.inspect("list", true)
	c.target.status.Store(http.StatusBadRequest)
	c.press(".list a.row")
	c.see("Failed")
	c.until(`document.querySelector('.side [aria-current] b').innerText === "1"`)
	c.inspect("failed", true)
	c.target.status.Store(http.StatusOK)
	c.press("#control .primary")
	c.see("was restarted")
	c.target.await(c.t, bearer+` {"id":2,"note":"two\nlines"}`)
	c.committed(2)

	c.press("[formaction=pause-connector]")
	c.see("Paused")
	c.press("[formaction=stop-connector]")
	c.see("Stopped")
	c.press("[data-ask=reset]")
	c.press("#reset .primary")
	c.see("were reset")
	c.see("No offsets to show")
	c.press("[formaction=resume-connector]")
	c.see("was resumed")
	c.committed(2)
	c.press("[data-ask=delete]")
	c.press("#delete .primary")
	c.see("No connectors yet")
}
