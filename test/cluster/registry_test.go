package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// askRegistry sends a request to a schema registry. The status is 0 if there was no answer.
func askRegistry(t *testing.T, address, method, path, body string) (status int, response string) {
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	answer, err := (&http.Client{Timeout: 30 * time.Second}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	all, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	return answer.StatusCode, string(all)
}

// schemaHistory records which schema each acknowledged id names.
type schemaHistory struct {
	t         *testing.T
	addresses []string
	names     sync.Map // by id
	sent      atomic.Int64
	// found counts the ids that another node has found straight after their registration.
	found atomic.Int64
}

// registerAndFind registers a new schema at one node, and asks for its id at the next.
func (h *schemaHistory) registerAndFind(node int) {
	n := h.sent.Add(1)
	name := fmt.Sprintf("Record%dx", n)
	status, response := askRegistry(h.t, h.addresses[node], "POST", fmt.Sprintf("/subjects/s%d/versions", n%2),
		`{"schema":"{\"type\":\"record\",\"name\":\"R\",\"doc\":\"`+name+`\",\"fields\":[]}"}`)
	var registered struct{ ID int }
	if status != http.StatusOK || json.Unmarshal([]byte(response), &registered) != nil {
		if status != 0 && !strings.Contains(response, "50002") {
			h.t.Errorf("registering: %d %s", status, response)
		}
		return
	}
	if other, taken := h.names.LoadOrStore(registered.ID, name); taken {
		h.t.Errorf("id %d names both %s and %s", registered.ID, other, name)
	}
	if h.find((node+1)%len(h.addresses), registered.ID, name) {
		h.found.Add(1)
	}
}

// find reports whether a node has an id. A node may fail to answer, but must not answer wrongly.
func (h *schemaHistory) find(node, id int, name string) bool {
	status, response := askRegistry(h.t, h.addresses[node], "GET", fmt.Sprint("/schemas/ids/", id), "")
	if status != 0 && !strings.Contains(response, name) && !strings.Contains(response, "50002") {
		h.t.Errorf("id %d is %s, but node %d answers %d %s", id, name, node+1, status, response)
	}
	return status == http.StatusOK
}

// TestSchemaIDsSurviveKills registers schemas at all nodes, while first the metadata leader and
// then all nodes are killed.
func TestSchemaIDsSurviveKills(t *testing.T) {
	t.Parallel()
	servers := three(t, "--data-shards", "2")
	h := &schemaHistory{t: t}
	for id := range uint64(3) {
		h.addresses = append(h.addresses, servers[id+1].Address("registry"))
	}
	var clients sync.WaitGroup
	var done atomic.Bool
	stop := func() { done.Store(true); clients.Wait() }
	defer stop()
	for node := range h.addresses {
		clients.Go(func() {
			for pause := time.Tick(20 * time.Millisecond); !done.Load(); <-pause {
				h.registerAndFind(node)
			}
		})
	}
	progress := func() {
		goal := h.found.Load() + 20
		eventually(t, "more schemas are registered and found", func() bool { return h.found.Load() >= goal || t.Failed() })
	}
	for range 2 {
		progress()
		_, victim := leader(t, servers, servers[1])
		victim.Kill()
		progress()
		victim.Restart()
	}
	progress()
	for _, s := range servers {
		s.Kill()
	}
	var restarts sync.WaitGroup
	for _, s := range servers {
		restarts.Go(func() {
			if err := s.TryRestart(); err != nil {
				t.Error(err)
			}
		})
	}
	restarts.Wait()
	progress()
	stop()
	for id, name := range h.names.Range {
		for node := range h.addresses {
			eventually(t, "every node has every id", func() bool { return h.find(node, id.(int), name.(string)) || t.Failed() })
		}
	}

	// Without a majority, a node serves the schema ids that it knows, and never answers "not
	// found" for other ids. The registry's own port soon refuses clients, but the HTTP port does not.
	servers[2].Kill()
	servers[3].Kill()
	onHTTPPort := servers[1].Address("http") + "/v1/registry"
	if status, response := askRegistry(t, onHTTPPort, "GET", "/schemas/ids/1", ""); status != http.StatusOK {
		t.Errorf("a known id without a majority: %d %s", status, response)
	}
	if status, response := askRegistry(t, onHTTPPort, "GET", "/schemas/ids/999999", ""); !strings.Contains(response, "50002") {
		t.Errorf("an unknown id without a majority: %d %s", status, response)
	}
	t.Logf("%d ids were found at another node at once", h.found.Load())
}
