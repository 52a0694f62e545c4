package mirror

import (
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// password has characters that a URI would have to escape.
const password = "correct/horse@battery"

// manage sends a request with a login, which RabbitMQ's API needs.
func (n node) manage(user, password, method, path, body string) (status int, response string) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), method, n.HTTP()+path, strings.NewReader(body))
	check(n.t, err)
	r.SetBasicAuth(user, password)
	answer, err := http.DefaultClient.Do(r)
	check(n.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	check(n.t, err)
	return answer.StatusCode, string(text)
}

// put creates an object through RabbitMQ's API.
func (n node) put(path, body string) {
	n.t.Helper()
	if status, text := n.manage("guest", "guest", "PUT", "/api/"+path, body); status != http.StatusCreated {
		n.t.Fatalf("PUT %s: status %d, %s", path, status, text)
	}
}

// awaitShown waits until the response for a path contains a text.
func (n node) awaitShown(path, want string) {
	n.t.Helper()
	await(n.t, func() string {
		_, body := n.call("GET", path, "")
		return unless(strings.Contains(body, want), "%s has no %q: %s", path, want, body)
	})
}

// A mirror, a shovel and an upstream log in with a password that only a file has.
func TestPasswordsAsReferences(t *testing.T) {
	t.Parallel()
	secrets, bucket := t.TempDir(), t.TempDir()
	file := filepath.Join(secrets, "source.properties")
	check(t, os.WriteFile(file, []byte("app="+password), 0o600))
	const ref = "${file:source.properties:app}"
	source := start(t)
	target := start(t, "--secrets-dir", secrets, "--links-allow-hosts", "127.0.0.1", "--tier-url", "file://"+bucket)
	source.put("users/app", `{"password":"`+password+`","tags":"administrator"}`)
	source.put("permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`)
	source.run("topic create orders")
	uri := func(secret string) string { return "amqp://app:" + secret + "@" + source.Address("amqp") }
	shovel := func(name, uri string) {
		target.run("shovel set "+name, "src-uri="+uri, "src-queue=work", "dest-uri=amqp://", "dest-queue=arrived", "reconnect-delay=0.1")
	}

	create := "mirror create " + name + " --topics orders --from " + source.Kafka()
	target.refuses("secrets.env-prefix", create, "--from-user", "app:${env:PATH}")
	target.run(create, "--from-user", "app:"+ref, "--registry", source.HTTP()+"/v1/registry", "--registry-user", "app:"+ref)
	target.awaitTopic("orders", "following", "")
	target.run("federation set far", "uri="+uri(ref))
	target.put("policies/%2F/far", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"far"}}`)
	target.awaitShown("/v1/management/federation-links", `"status":"running"`)

	// The file is read for each connection, so a new password needs no other change.
	shovel("drain", uri("${file:source.properties:later}"))
	target.awaitShown("/v1/management/shovels", "the file has no such key")
	check(t, os.WriteFile(file, []byte("app="+password+"\nlater="+password), 0o600))
	target.awaitShown("/v1/management/shovels", `"state":"running"`)

	// Earlier releases have stored a password that looks like a reference with its braces escaped.
	shovel("literal", uri("%24%7Bfile%3Asource.properties%3Aapp%7D"))
	target.awaitShown("/v1/management/shovels", "ACCESS_REFUSED")
	target.awaitShown("/v1/backup", `the passwords of shovel \"literal\" in clear`)

	target.run("backup now")
	shown := target.shows("GET", "/v1/management/definitions", "", uri(ref)) + target.shows("GET", "/v1/mirrors", "") + target.Log()
	target.Stop()
	for _, folder := range []string{target.Data(), bucket} {
		check(t, filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			content, err := os.ReadFile(path)
			if strings.Contains(string(content), "battery") {
				t.Errorf("%s has the password", path)
			}
			return err
		}))
	}
	if strings.Contains(shown, "battery") {
		t.Errorf("the password is shown: %s", shown)
	}
}

// The author of a link chooses the host that receives the password.
func TestOnlyAdministratorsUseReferences(t *testing.T) {
	t.Parallel()
	n := start(t, "--secrets-dir", t.TempDir())
	n.put("users/ann", `{"password":"pw","tags":"policymaker"}`)
	n.put("permissions/%2F/ann", `{"configure":".*","write":".*","read":".*"}`)
	for component, value := range map[string]string{
		"shovel":              `{"src-uri":"amqp://","src-queue":"a","dest-uri":["amqp://","amqp://ann:PASSWORD@"],"dest-queue":"b"}`,
		"federation-upstream": `{"uri":"amqp://ann:PASSWORD@"}`,
	} {
		for secret, accepted := range map[string]bool{"pw": true, "${directory:.:a}": false} {
			status, text := n.manage("ann", "pw", "PUT", "/api/parameters/"+component+"/%2F/x",
				`{"value":`+strings.Replace(value, "PASSWORD", secret, 1)+`}`)
			if accepted && status != http.StatusCreated || !accepted && (status < 400 || !strings.Contains(text, "only administrators")) {
				t.Errorf("a policymaker's %s with the password %s: status %d, %s", component, secret, status, text)
			}
		}
	}
}

func TestLinksCallOnlyListedHosts(t *testing.T) {
	t.Parallel()
	n := start(t, "--links-allow-hosts", "*.example.com")
	n.run("shovel set far", "src-uri="+n.AMQP(), "src-queue=a", "dest-uri=amqp://", "dest-queue=b")
	n.awaitShown("/v1/management/shovels", "links.allow-hosts does not list")
	n.run("shovel set near src-uri=amqp:// src-queue=a dest-uri=amqp:// dest-queue=b")
	n.awaitShown("/v1/management/shovels", `"state":"running"`)
}
