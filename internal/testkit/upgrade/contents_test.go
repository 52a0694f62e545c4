package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// contents returns all data that clients can see.
func (n *node) contents() object {
	n.t.Helper()
	definitions, queues := n.definitions()
	transactions, by := n.transactions()
	return map[string]any{
		"definitions": definitions, "logins": n.logins(), "removals": n.removals(),
		"sqs": n.sqsQueues(), "kinesis": n.kinesisStreams(), "dynamodb": n.tables(), "redis": n.redisKeys(),
		"share groups": n.shareGroups(), "access": n.access(), "schemas": n.schemas(),
		"topics": n.topics(func(name string) bool { return !queues[name] && !readElsewhere(name) }, by),
		"groups": n.groups(), "transactions": transactions,
		"health rules": n.healthRules(), "mqtt sessions": n.mqttSessions(), "retained messages": n.retainedMessages(),
		"schedules": n.schedules(), "messages": n.messages(),
	}
}

// readElsewhere reports whether an object is read through SQS, Kinesis, Redis or SQL.
func readElsewhere(name string) bool {
	return strings.Contains(name, "-sqs") || strings.Contains(name, "-kinesis") ||
		strings.Contains(name, "-redis") || strings.Contains(name, "-sql")
}

// afterwards waits for the time-driven changes and returns the result: scheduled messages are
// in their queues, expiring messages have expired, and open transactions are aborted.
func (n *node) afterwards() any {
	n.t.Helper()
	for began := time.Now(); ; <-time.After(10 * time.Millisecond) {
		transactions, by := n.transactions()
		open := slices.ContainsFunc(slices.Collect(maps.Values(transactions)), func(x txnContents) bool {
			return x.State == "Ongoing" || strings.HasPrefix(x.State, "Prepare")
		})
		if !open && len(n.schedules()) == 0 && n.expired() {
			written := n.topics(func(name string) bool { return strings.HasSuffix(name, ".transactions") }, by)
			return map[string]any{
				"transactions": transactions, "topics": written, "messages": n.messages(),
				"sqs": n.sqsQueues(), "redis": n.redisKeys(),
			}
		}
		if time.Since(began) > time.Minute {
			n.t.Fatalf("a minute later: transactions %+v, schedules %+v, queues %+v", transactions, n.schedules(), n.queues())
		}
	}
}

// call asks the HTTP API, as a user with a password.
func (n *node) call(user, method, path string, body, answer any) (status int) {
	n.t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		n.t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.http+path, bytes.NewReader(text))
	if err != nil {
		n.t.Fatal(err)
	}
	name, password, _ := strings.Cut(user, ":")
	req.SetBasicAuth(name, password)
	req.Header.Set("Accept", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode == http.StatusOK && answer != nil {
		err = json.Unmarshal(got, answer)
	}
	if err != nil {
		n.t.Fatalf("%s %s: %d, %v in %s", method, path, resp.StatusCode, err, got)
	}
	return resp.StatusCode
}

// definitions returns the exported definitions, and the names of the queues that the test does
// not read through Kafka. Only streams, and queues that retain settled messages, are read
// through Kafka.
func (n *node) definitions() (all map[string][]any, queues map[string]bool) {
	n.t.Helper()
	var answer map[string]any
	n.call("guest:guest", "GET", "/api/definitions", nil, &answer)
	all, queues = map[string][]any{}, map[string]bool{}
	for name, list := range answer {
		things, ok := list.([]any)
		if !ok {
			continue // versions and other server information
		}
		slices.SortFunc(things, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		if name == "global_parameters" { // the cluster id is generated
			things = slices.DeleteFunc(things, func(x any) bool { return x.(map[string]any)["name"] == "internal_cluster_id" })
		}
		all[name] = slices.DeleteFunc(things, func(x any) bool { return readElsewhere(fmt.Sprint(x.(map[string]any)["name"])) })
	}
	for _, q := range all["queues"] {
		q := q.(map[string]any)
		name, arguments := q["name"].(string), q["arguments"].(map[string]any)
		queues[name] = arguments["x-queue-type"] != "stream" && !strings.HasSuffix(name, ".kept")
	}
	return all, queues
}

// logins tries the shared test password for each user and returns the results.
func (n *node) logins() map[string]int {
	n.t.Helper()
	var users []struct{ Name string }
	n.call("guest:guest", "GET", "/api/users", nil, &users)
	status := map[string]int{}
	for _, u := range users {
		status[u.Name] = n.call(u.Name+":secret", "GET", "/api/whoami", nil, nil)
	}
	return status
}

type queue struct {
	Name, Vhost, Type string
	Messages          int
}

func (n *node) queues() (all []queue) {
	n.t.Helper()
	n.call("guest:guest", "GET", "/api/queues?columns=name,vhost,type,messages", nil, &all)
	return slices.DeleteFunc(all, func(q queue) bool { return readElsewhere(q.Name) })
}

// expired reports whether all expiring messages have reached their dead-letter queues.
func (n *node) expired() bool {
	return !slices.ContainsFunc(n.queues(), func(q queue) bool { return strings.HasSuffix(q.Name, ".late") && q.Messages < 3 })
}

// schedules returns, by queue, the approximate minutes until each scheduled message is due.
func (n *node) schedules() map[string][]int {
	n.t.Helper()
	all := map[string][]int{}
	for _, q := range n.queues() {
		var waiting []struct{ At int64 }
		n.call("guest:guest", "GET", "/v1/queues/"+url.PathEscape(q.Name)+"/schedule?tenant="+url.QueryEscape(q.Vhost), nil, &waiting)
		for _, x := range waiting {
			all[q.Name] = append(all[q.Name], int(time.UnixMilli(x.At).Sub(n.ended).Round(10*time.Minute).Minutes()))
		}
	}
	return all
}

// message is a message taken from a queue.
type message struct {
	Exchange   string         `json:"exchange"`
	Key        string         `json:"routing_key"`
	Payload    string         `json:"payload"`
	Properties map[string]any `json:"properties"`
	// Redelivered is reported only for messages that were certainly delivered before.
	Redelivered bool `json:"redelivered,omitempty"`
}

// messages consumes and returns all messages of all queues, except streams.
func (n *node) messages() map[string][]message {
	n.t.Helper()
	all := map[string][]message{}
	for _, q := range n.queues() {
		if q.Type == "stream" {
			continue
		}
		list := []message{}
		n.call("guest:guest", "POST", "/api/queues/"+url.PathEscape(q.Vhost)+"/"+url.PathEscape(q.Name)+"/get",
			map[string]any{"count": 100, "ackmode": "ack_requeue_false", "encoding": "auto"}, &list)
		for i := range list {
			m := &list[i]
			m.Redelivered = m.Redelivered && slices.Contains([]string{"held", "given back", "returned once"}, m.Payload)
			headers, _ := m.Properties["headers"].(map[string]any)
			deaths, _ := headers["x-death"].([]any)
			for _, d := range deaths {
				d := d.(map[string]any)
				d["time"] = n.moment(time.Unix(int64(d["time"].(float64)), 0))
			}
		}
		all[q.Vhost+" "+q.Name] = list
	}
	return all
}

// moment returns a client-chosen time unchanged, and a placeholder for a server-assigned one.
func (n *node) moment(at time.Time) any {
	if d := n.ended.Sub(at); d > -24*time.Hour && d < time.Hour {
		return "when it happened"
	}
	return at.UnixMilli()
}
