package upgrade

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file reads the objects of feature level 2, and continues their work. The expected results
// follow from what test/stored has done.

// hasLevel2 reports whether a release's folders have the objects of feature level 2.
func hasLevel2(release string) bool {
	return !slices.Contains([]string{"e10f93a", "2fcfbc7", "8e764b2"}, filepath.Base(release))
}

var eras = []string{"old", "new"}

// do sends a request that must succeed.
func (n *node) do(route string, body, answer any) {
	n.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	if status := n.call("guest:guest", method, path, body, answer); status >= http.StatusMultipleChoices {
		n.t.Fatalf("%s with %v: %d", route, body, status)
	}
}

// await waits until get returns the wanted text.
func (n *node) await(what, want string, get func() string) {
	n.t.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		if got := get(); got == want {
			return
		} else if time.Since(began) > time.Minute {
			n.t.Fatalf("%s: %s, want %s", what, got, want)
		}
	}
}

// schemas returns the versions and settings of the subjects that SQL has not created.
func (n *node) schemas() object {
	n.t.Helper()
	var subjects []string
	n.do("GET /v1/registry/subjects", nil, &subjects)
	all := object{}
	for _, subject := range slices.DeleteFunc(subjects, readElsewhere) {
		parts := object{}
		for _, path := range []string{
			"subjects/*/versions",
			"subjects/*/versions?deleted=true",
			"subjects/*/versions/latest",
			"config/*?defaultToGlobal=true",
			"mode/*?defaultToGlobal=true",
		} {
			var answer any
			n.do("GET /v1/registry/"+strings.Replace(path, "*", subject, 1), nil, &answer)
			parts[path] = without(answer, "ts")
		}
		all[subject] = parts
	}
	return all
}

// continueWork gives new input to the release's queries, connectors, subscriptions and schemas.
func (n *node) continueWork(release string) {
	n.t.Helper()
	if !hasLevel2(release) {
		return
	}
	n.execute("RESUME old_paused; RESUME new_paused;")
	for _, era := range eras {
		n.continueQueries(era)
		n.continueConnectors(era)
		n.continueSubscription(era)
		if hasLevel3(release) {
			n.continueLevel3(era)
		}
		if hasLevel4(release) {
			n.continueLevel4(era)
		}
		if status := n.call("guest:guest", "POST", "/v1/topics/"+era+".checked/records", "no schema", nil); status != http.StatusBadRequest {
			n.t.Errorf("a record without a schema gets %d", status)
		}
	}
}

func (n *node) execute(script string) {
	n.t.Helper()
	n.do("POST /v1/sql/ksql", object{"ksql": script}, nil)
}

// continueQueries adds rows whose results depend on each query's stored state.
func (n *node) continueQueries(era string) {
	n.t.Helper()
	n.execute(strings.ReplaceAll(`INSERT INTO ERA_orders VALUES (4, 'ann', 10); INSERT INTO ERA_payments VALUES (2, 'cash');
		INSERT INTO ERA_customers VALUES ('bob', STRUCT(city := 'Rome', zip := 3)); FLUSH;`, "ERA", era))
	for query, want := range map[string]string{
		"* FROM ERA_totals":                 `["ann",3,60,20,10,2,[40,10]] ["bob",1,5,5,5,1,[5]]`,
		"customer, total FROM ERA_windows":  `["ann",60] ["bob",5]`,
		"customer, total FROM ERA_sessions": `["ann",60] ["bob",5]`,
		"* FROM ERA_cities":                 `["Oslo",1] ["Rome",1]`,
		"id, city FROM ERA_shipped":         `[1,"Oslo"] [2,"Oslo"] [3,"Oslo"] [4,"Oslo"]`,
		"* FROM ERA_paid":                   `[1,10,"card"] [2,40,"cash"] [4,10,"advance"]`,
		"* FROM ERA_methods":                `[1,"card"] [2,"cash"] [4,"advance"]`,
	} {
		n.selects("SELECT "+strings.ReplaceAll(query, "ERA", era)+";", want)
	}
}

// post sends a request with the given headers, which prepare may complete. It must succeed.
func (n *node) post(url, body string, header http.Header, prepare func(*http.Request)) (answer []byte) {
	n.t.Helper()
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	req.Header = header
	prepare(req)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		n.t.Fatalf("POST %s: %s %s, %v", url, resp.Status, answer, err)
	}
	return answer
}

// continueConnectors checks that the webhook has its secret, and the sink its position.
func (n *node) continueConnectors(era string) {
	n.t.Helper()
	var mu sync.Mutex
	var sent []byte
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, body...)
	}))
	n.t.Cleanup(endpoint.Close)
	n.post("http://"+n.http+"/v1/webhooks/"+era+"-hook", "4", http.Header{"X-Github-Delivery": {"4"}}, func(r *http.Request) {
		mac := hmac.New(sha256.New, []byte("the secret of the webhook"))
		mac.Write([]byte("4"))
		r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	})
	sink := "/v1/connect/connectors/" + era + "-sink"
	n.do("PATCH "+sink+"/config", object{"url": endpoint.URL}, nil)
	n.do("PUT "+sink+"/resume", nil, nil)
	n.await("the sink's requests", "34", func() string {
		mu.Lock()
		defer mu.Unlock()
		return string(sent[:min(len(sent), 2)]) // later ones may be repeats
	})
}

// continueSubscription checks that the SNS topic still filters and delivers.
func (n *node) continueSubscription(era string) {
	n.t.Helper()
	n.aws(sqs+"PurgeQueue", `{"QueueUrl":%q}`, queueURLs+era+"-sqs-red")
	const wanted = `{"is":"red","n":2}`
	for _, message := range []string{`{"is":"blue"}`, wanted} {
		n.publish(era+"-sns", "&Message="+message)
	}
	n.receives(era+"-sqs-red", wanted)
}

// queueURLs is the prefix of an SQS queue's URL.
const queueURLs = "http://localhost/000000000000/"

// publish publishes to an SNS topic, and returns the answer.
func (n *node) publish(topic, parameters string) []byte {
	n.t.Helper()
	body := "Action=Publish&Version=2010-03-31&TopicArn=arn:aws:sns:us-east-1:000000000000:" + topic + parameters
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "X-Amz-Target": {""}}
	return n.post("http://"+n.s.Address("aws", false), body, header, func(r *http.Request) { n.sign(r, guestKey, "sns", body) })
}

// receives checks that an SQS queue has one message, with the given body.
func (n *node) receives(queue, body string) {
	n.t.Helper()
	got, _ := n.aws(sqs+"ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":10,"WaitTimeSeconds":20}`, queueURLs+queue)["Messages"].([]any)
	if len(got) != 1 || got[0].(object)["Body"] != body {
		n.t.Errorf("the queue %s has %v", queue, got)
	}
}
