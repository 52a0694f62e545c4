package web_test

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	amqpclient "github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/web"
)

// overview lists the metric families of RabbitMQ's Overview dashboard that apply to Polylog. It
// omits the families about Erlang and its memory alarm.
var overview = strings.Fields(`
	rabbitmq_queue_messages_ready rabbitmq_queue_messages_unacked rabbitmq_queues rabbitmq_connections rabbitmq_channels
	rabbitmq_global_messages_received_total rabbitmq_global_messages_received_confirm_total rabbitmq_global_messages_confirmed_total
	rabbitmq_global_messages_routed_total rabbitmq_global_messages_unroutable_dropped_total rabbitmq_global_messages_unroutable_returned_total
	rabbitmq_global_messages_delivered_consume_auto_ack_total rabbitmq_global_messages_delivered_consume_manual_ack_total
	rabbitmq_global_messages_delivered_get_auto_ack_total rabbitmq_global_messages_delivered_get_manual_ack_total
	rabbitmq_global_messages_redelivered_total rabbitmq_global_messages_acknowledged_total rabbitmq_global_messages_get_empty_total
	rabbitmq_global_publishers rabbitmq_global_consumers rabbitmq_identity_info rabbitmq_build_info
	rabbitmq_connections_opened_total rabbitmq_connections_closed_total rabbitmq_channels_opened_total rabbitmq_channels_closed_total
	rabbitmq_queues_declared_total rabbitmq_queues_created_total rabbitmq_queues_deleted_total
	rabbitmq_message_size_bytes_bucket rabbitmq_message_size_bytes_sum rabbitmq_message_size_bytes_count
	rabbitmq_global_messages_delivered_total rabbitmq_erlang_uptime_seconds rabbitmq_disk_space_available_limit_bytes rabbitmq_resident_memory_limit_bytes
	rabbitmq_disk_space_available_bytes rabbitmq_process_resident_memory_bytes rabbitmq_process_open_fds rabbitmq_process_max_fds
	rabbitmq_process_open_tcp_sockets rabbitmq_process_max_tcp_sockets`)

func scrape(t *testing.T, s *server.Server, path string) string {
	t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr = "127.0.0.1:5"
	web.New(s).ServeHTTP(w, r)
	if w.Code != 200 {
		t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

// manage sends a management API request that must succeed.
func manage(t *testing.T, s *server.Server, method, path, body string) {
	t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.SetBasicAuth("guest", "guest")
	r.RemoteAddr, r.Host = "127.0.0.1:1", "127.0.0.1"
	w := httptest.NewRecorder()
	web.New(s).ServeHTTP(w, r)
	if w.Code/100 != 2 {
		t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
}

func TestOverviewDashboard(t *testing.T) {
	s := start(t)
	for range 2 {
		manage(t, s, "PUT", "/api/queues/%2F/q", "{}")
	}
	manage(t, s, "POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{}}`)
	all := scrape(t, s, "/metrics")
	for _, family := range overview {
		if !strings.Contains(all, "\n"+family+" ") && !strings.Contains(all, "\n"+family+"{") {
			t.Errorf("no %s", family)
		}
	}
	each := scrape(t, s, "/metrics/per-object")
	for want, in := range map[string]string{
		"\nrabbitmq_queue_messages_ready 1\n":                         all,
		"\nrabbitmq_global_messages_received_total 1\n":               all,
		"\nrabbitmq_queues_declared_total 2\n":                        all,
		"\nrabbitmq_queues_created_total 1\n":                         all,
		`rabbitmq_queue_messages_ready{queue="q",vhost="/"} 1` + "\n": each,
		`rabbitmq_cluster="polylog-`:                                  each,
	} {
		if !strings.Contains(in, want) {
			t.Errorf("no %q", want)
		}
	}
}

// TestDetailed requests groups of families as RabbitMQ's cluster operator does. The expected
// names and labels come from RabbitMQ 3.10.8.
func TestDetailed(t *testing.T) {
	s := start(t)
	manage(t, s, "PUT", "/api/vhosts/other", "{}")
	for _, vhost := range []string{"%2F", "other"} {
		manage(t, s, "PUT", "/api/queues/"+vhost+"/q", "{}")
	}
	manage(t, s, "POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routing_key":"k"}`)
	manage(t, s, "POST", "/api/exchanges/%2F/amq.topic/publish",
		`{"routing_key":"k","payload":"x","payload_encoding":"string","properties":{}}`)
	c, err := s.AMQP().Connect(t.Context(), &amqpclient.Login{Vhost: "/", User: "guest", Password: "guest"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	for _, x := range []struct {
		query     string
		has, lack []string
	}{
		{"", []string{"rabbitmq_identity_info{"}, []string{"rabbitmq_detailed_", "rabbitmq_cluster_vhost"}},
		{"family=queue_coarse_metrics&family=queue_consumer_count&vhost=/", []string{
			`rabbitmq_detailed_queue_messages{queue="q",vhost="/"} 1`, `rabbitmq_detailed_queue_messages_ready{queue="q",vhost="/"} 1`,
			`rabbitmq_detailed_queue_messages_unacked{queue="q",vhost="/"} 0`, `rabbitmq_detailed_queue_consumers{queue="q",vhost="/"} 0`,
		}, []string{`vhost="other"`, "queue_messages_bytes"}},
		{"family=queue_metrics&family=queue_consumer_count", []string{`rabbitmq_detailed_queue_messages_bytes{queue="q",vhost="/"} 1`, `rabbitmq_detailed_queue_consumers{queue="q",vhost="other"} 0`}, nil},
		{"family=queue_metrics&vhost=none", nil, []string{"rabbitmq_detailed_queue"}},
		{"family=exchange_bindings&family=vhost_status&family=exchange_names&vhost=other", []string{
			`rabbitmq_cluster_exchange_bindings{exchange="amq.topic",type="topic",vhost="/"} 1`,
			`rabbitmq_cluster_exchange_name{exchange="amq.direct",type="direct",vhost="other"} 1`,
			`rabbitmq_cluster_vhost_status{vhost="/"} 1`,
		}, nil},
		{"family=connection_churn_metrics&family=auth_attempt_metrics&family=node_metrics&family=node_coarse_metrics&family=nothing", []string{
			"rabbitmq_detailed_queues_created_total 2", "rabbitmq_detailed_auth_attempts_total", "rabbitmq_detailed_disk_space_available_bytes",
		}, nil},
		{"family=connection_coarse_metrics&family=connection_metrics&family=channel_metrics", []string{
			`rabbitmq_detailed_connection_incoming_bytes_total{channel="`,
			`rabbitmq_detailed_connection_channels{channel="`,
			`rabbitmq_detailed_channel_prefetch{channel="`,
		}, nil},
	} {
		got := scrape(t, s, "/metrics/detailed?"+x.query)
		for _, want := range x.has {
			if !strings.Contains(got, "\n"+want) {
				t.Errorf("%s: no %s in\n%s", x.query, want, got)
			}
		}
		for _, not := range x.lack {
			if strings.Contains(got, not) {
				t.Errorf("%s: %s in\n%s", x.query, not, got)
			}
		}
	}
}

// TestLinksAreCounted: shovels are counted by state, with one failing and one running.
func TestLinksAreCounted(t *testing.T) {
	s := start(t)
	for name, to := range map[string]string{"works": "amqp://", "fails": "amqp://127.0.0.1:1"} {
		manage(t, s, "PUT", "/api/parameters/shovel/%2F/"+name,
			`{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"`+to+`","dest-queue":"to"}}`)
	}
	running, failed := "\nrabbitmq_shovel_dynamic{status=\"running\"} 1\n", "\nrabbitmq_shovel_dynamic{status=\"terminated\"} 1\n"
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		if all := scrape(t, s, "/metrics"); strings.Contains(all, running) && strings.Contains(all, failed) {
			return
		} else if time.Since(began) > time.Minute {
			t.Fatal(all)
		}
	}
}

var rewrite = flag.Bool("rewrite", false, "rewrite the lists of pages and of metrics")
