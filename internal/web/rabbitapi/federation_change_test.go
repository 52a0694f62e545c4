package rabbitapi_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/server"
)

// federateX federates the exchange x from the upstream u, and binds the queue q to it with the key k.
func federateX(m *managed) {
	m.t.Helper()
	m.ok(201, "PUT", "/api/queues/%2F/q", `{"durable":true}`)
	m.ok(201, "PUT", "/api/exchanges/%2F/x", `{"type":"topic","durable":true}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"k"}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^x$","definition":{"federation-upstream":"u"}}`)
	eventually(m, "/api/federation-links", linked("running"))
}

// intercept returns the URI of a proxy for the vhost "up". It calls before ahead of each method that a client sends.
func intercept(m *managed, before func(method uint32)) string {
	l, err := new(net.ListenConfig).Listen(m.t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = l.Close() })
	forward := func(from net.Conn) {
		defer from.Close()
		to, err := new(net.Dialer).DialContext(m.t.Context(), "tcp", m.node.(*server.Server).Address("amqp", false))
		if err != nil {
			return
		}
		defer to.Close()
		go func() { _, _ = io.Copy(from, to) }()
		_, err = io.CopyN(to, from, 8)
		for head := make([]byte, 7); err == nil; {
			if _, err = io.ReadFull(from, head); err != nil {
				return
			}
			rest := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
			_, err = io.ReadFull(from, rest)
			if err == nil && head[0] == 1 {
				before(binary.BigEndian.Uint32(rest))
			}
			_, err = to.Write(slices.Concat(head, rest))
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go forward(c)
		}
	}()
	return "amqp://guest:guest@" + l.Addr().String() + "/up"
}

// A message is published ahead of each of the link's methods, from some step of the replacement until it consumes.
func TestReplacedQueueMissesNothing(t *testing.T) {
	for name, first := range map[string]uint32{"bind": uint32(wire.IDQueueBind), "delete": uint32(wire.IDQueueDelete)} {
		t.Run(name, func(t *testing.T) {
			m := start(t)
			m.ok(201, "PUT", "/api/vhosts/up", `{}`)
			var mu sync.Mutex
			var sent []string
			armed, over := false, make(chan struct{})
			uri := intercept(m, func(method uint32) {
				mu.Lock()
				defer mu.Unlock()
				if !armed || len(sent) == 0 && method != first {
					return
				}
				sent = append(sent, fmt.Sprint(len(sent)))
				if !publish(m, "up", "x", "k", sent[len(sent)-1]) {
					t.Errorf("the upstream drops a message before method %#x", method)
				}
				if method == uint32(wire.IDBasicConsume) {
					armed = false
					close(over)
				}
			})
			m.ok(201, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"reconnect-delay":0.1,"uri":"`+uri+`"}}`)
			federateX(m)
			mu.Lock()
			armed = true
			mu.Unlock()
			m.ok(204, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"reconnect-delay":0.1,"message-ttl":3600000,"uri":"`+uri+`"}}`)
			<-over
			if t.Failed() {
				return
			}
			var got []string
			for here := consumer(m, "q"); len(got) < len(sent); {
				if body := delivered(m, here, 1); !slices.Contains(got, body) {
					got = append(got, body)
				}
			}
			if !slices.Equal(got, sent) {
				t.Errorf("the messages arrive as %v", got)
			}
			eventually(m, "/api/queues/up", func(all []object) bool {
				return len(all) == 1 && all[0]["name"] == "federation: x -> "+m.node.Broker().Metadata.ClusterName()+":/:x" &&
					all[0]["arguments"].(object)["x-message-ttl"] == 3600000.0
			})
		})
	}
}

func TestBacklogThatARestartLeavesIsReported(t *testing.T) {
	disk := vfs.NewMem()
	m := startOn(t, server.Options{FS: disk})
	restart := func() (link object) {
		m.node.(*server.Server).Stop()
		m = startOn(t, server.Options{FS: disk})
		return eventually(m, "/api/federation-links", linked("running"))[0]
	}
	moveTo := func(vhost string) {
		m.ok(204, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"reconnect-delay":0.1,"uri":"amqp:///`+vhost+`"}}`)
		eventually(m, "/api/federation-links", func(all []object) bool { return linked("running")(all) && all[0]["uri"] == "amqp:///"+vhost })
	}
	m.ok(201, "PUT", "/api/vhosts/up", `{}`)
	m.ok(201, "PUT", "/api/vhosts/other", `{}`)
	m.ok(201, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp:///other"}}`)
	federateX(m)
	moveTo("up")
	eventually(m, "/api/queues/other", none)
	for len(m.node.Broker().Metadata.Parameters()) > 2 { // the upstream, and the record of its link's queue
		m.ok(200, "GET", "/api/overview", "")
	}
	if l := restart(); l["error"] != nil {
		t.Errorf("after a complete change: %v", l["error"])
	}

	m.ok(201, "PUT", "/api/policies/%2F/full", `{"pattern":"^q$","definition":{"max-length":1,"overflow":"reject-publish"}}`)
	for range 3 {
		publish(m, "up", "x", "k", "backlog")
	}
	moveTo("other")
	l := restart()
	if !strings.Contains(fmt.Sprint(l["error"]), `amqp:///up may keep a backlog of "x"`) {
		t.Fatalf("after an interrupted change: %v", l["error"])
	}
	if shown := m.ok(200, "GET", "/api/definitions", ""); strings.Contains(shown, "amqp:///up") {
		t.Errorf("the export has the record: %s", shown)
	}
	m.ok(204, "DELETE", "/api/policies/%2F/full", "")
	moveTo("up")
	delivered(m, consumer(m, "q"), 3)
	eventually(m, "/api/federation-links", func(all []object) bool { return linked("running")(all) && all[0]["error"] == nil })
}
