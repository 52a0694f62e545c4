package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

func TestTopicPages(t *testing.T) {
	w := start(t)
	w.do("new-topic", url.Values{"name": {"orders"}, "partitions": {"2"}, "keep": {"86400000"}},
		"The topic orders was created", "Retention: 24 h", "retention.ms", "default: 604800000")
	w.refused(http.MethodPost, "new-topic", url.Values{"name": {"a b"}}, 400, "")
	w.do("produce", url.Values{"name": {"orders"}, "value": {"x"}}, "1 message was written")
	w.do("alter-topic", url.Values{"name": {"orders"}, "setting": {"cleanup.policy"}, "value": {"compact"}},
		"Retention: latest record per key")
	w.do("alter-topic", url.Values{"name": {"orders"}, "setting": {"cleanup.policy"}}, "Retention: 24 h")
	w.refused(http.MethodPost, "alter-topic", url.Values{"name": {"orders"}, "setting": {"colour"}, "value": {"red"}}, 400, "colour")
	w.do("grow-topic", url.Values{"name": {"orders"}, "partitions": {"3"}}, "orders has 3 partitions")
	w.do("empty-topic", url.Values{"name": {"orders"}}, "3 partitions, 0 records")
	w.see("topics", "orders", ">3<", "24 h")
	w.do("delete-topic", url.Values{"name": {"orders"}}, "The topic orders was deleted", "No topics yet")
}

func TestExchangePages(t *testing.T) {
	w := start(t)
	w.queue("paid", "")
	w.do("new-exchange", url.Values{"name": {"orders"}, "type": {"topic"}}, "The exchange orders was created", "No bindings")
	w.do("bind", url.Values{"name": {"orders"}, "queue": {"paid"}, "key": {"order.*"}},
		"is now bound to paid", "<code>order.*</code>", `<path d="M260`)
	w.see("exchanges", "orders", "order.*", "paid")
	w.see("queue?name=paid", "with key order.*")
	w.refused(http.MethodPost, "bind", url.Values{"name": {"orders"}, "queue": {"none"}}, 404, "none")
	w.do("bind", url.Values{"name": {"orders"}, "queue": {"paid"}, "key": {"order.*"}, "do": {"unbind"}}, "is no longer bound to paid")
	w.do("delete-exchange", url.Values{"name": {"orders"}}, "The exchange orders was deleted")
}

func TestUserPages(t *testing.T) {
	w := start(t)
	b := w.s.Broker()
	w.see("users", "guest still has the default password", "administrator")
	w.do("put-user", url.Values{"user": {"app"}, "password": {"geheim"}, "tags": {"management, monitoring"}},
		"The user app was created", "management, monitoring")
	w.do("permit", url.Values{"user": {"app"}, "in": {"/"}, "write": {"^app"}},
		"The permissions of app in / were changed", "write <code>^app</code>")
	w.refused(http.MethodPost, "put-user", url.Values{"user": {"new"}}, 400, "needs a password")
	w.refused(http.MethodPost, "permit", url.Values{"user": {"app"}, "in": {"/"}, "write": {"("}}, 400, "")
	if !b.Metadata.Authenticate("app", "geheim", false) {
		t.Error("app cannot log in")
	}
	w.do("put-user", url.Values{"user": {"app"}, "password": {"new"}}, "The user app was changed", "management, monitoring")
	w.do("put-user", url.Values{"user": {"app"}, "shown": {"app"}}, "The user app was changed")
	if tags := b.Metadata.User("app").Tags; len(tags) > 0 {
		t.Errorf("the form that showed the tags was emptied, and they are %q", tags)
	}
	w.do("put-user", url.Values{"user": {"app"}, "password": {"geheim"}, "tags": {"management, monitoring"}}, "The user app was changed")
	w.host = "broker.example"
	w.do("login", url.Values{"user": {"app"}, "password": {"geheim"}}, "Log out")
	w.refused(http.MethodGet, "users", nil, 403, "Only administrators")
	w.refused(http.MethodPost, "delete-user", url.Values{"user": {"guest"}}, 403, "Only administrators")
	// Kafka's topics are in the default vhost, whatever a request says.
	_, err := broker.AwaitValueContext(t.Context(), func(done func(bool, error)) {
		b.Metadata.CreateTenant(nil, "blue", metadata.TenantInfo{}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := broker.AwaitContext(t.Context(), func(done func(error)) {
		b.Metadata.SetPermission(nil, "app", "blue", ".*", ".*", ".*", done)
	}); err != nil {
		t.Fatal(err)
	}
	w.topic("orders", 1)
	w.refused(http.MethodPost, "delete-topic", url.Values{"name": {"orders"}, "vhost": {"blue"}}, 403, "refused for user")
	w.host = ""
	w.do("logout", nil)
	w.do("delete-user", url.Values{"user": {"app"}}, "The user app was deleted")
	w.see("node", "This node is healthy", "127.0.0.1:", "single node")
}
