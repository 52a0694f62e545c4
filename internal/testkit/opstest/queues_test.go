package opstest

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestQueues(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"declare, change, purge and delete": queueLifecycle,
		"peek changes nothing":              peekChangesNothing,
		"SQS settings":                      sqsSettings,
		"purge of a log":                    purgeOfALog,
		"redrive of a whole queue":          redriveAll,
		"redrive of a selection":            redriveSelection,
		"pause and stop a redrive":          steerRedrive,
		"exchanges and bindings":            exchangesAndBindings,
		"policies":                          queuePolicies,
		"scheduled messages":                scheduledMessages,
	})
}

// viaEach performs an operation through each front end, on an object that only that front end uses,
// and checks each result.
func viaEach(prefix string, console, cli, api, check func(name string)) {
	for front, do := range map[string]func(string){"console": console, "cli": cli, "api": api} {
		do(prefix + front)
		check(prefix + front)
	}
}

func queuePath(name string) string { return "/v1/queues/" + url.PathEscape(name) }

// queue describes a queue, and checks that the command line and the API agree about its definition.
func (n *node) queue(name string) apitypes.Queue {
	n.t.Helper()
	q := decoded[apitypes.Queue](n, n.api("GET", queuePath(name), ""))
	other := decoded[apitypes.Queue](n, n.cli("queue", "describe", name, "-o", "json"))
	if q.Type != other.Type || !reflect.DeepEqual(q.Settings, other.Settings) {
		n.t.Errorf("the API shows %+v, the command line %+v", q, other)
	}
	return q
}

// hasQueueSettings checks pairs of setting and value in all front ends.
func (n *node) hasQueueSettings(name string, pairs ...string) {
	n.t.Helper()
	settings, page := n.queue(name).Settings, n.page("/queue", "name", name)
	for pair := range slices.Chunk(pairs, 2) {
		i := slices.IndexFunc(settings, func(s apitypes.QueueSetting) bool { return s.Name == pair[0] })
		if i < 0 || settings[i].Value != pair[1] {
			n.t.Fatalf("%s does not have %v: %+v", name, pair, settings)
		}
		n.contains(page, "<dt>"+settings[i].Label+"</dt><dd>"+pair[1]+" ")
	}
}

// enqueue publishes messages to a queue or topic.
func (n *node) enqueue(name string, values ...string) {
	n.t.Helper()
	for _, v := range values {
		_, err := ops.SendRecord(n.t.Context(), n.Broker(), n.Broker().Queue("/", name), &record.Record{Value: []byte(v)})
		if err != nil {
			n.t.Fatal(err)
		}
	}
}

// queueHolds waits until a queue has as many ready messages as given, and checks their values.
func (n *node) queueHolds(name string, want ...string) {
	n.t.Helper()
	var got []string
	n.eventually(fmt.Sprintf("%s holds %d messages", name, len(want)), func() bool {
		got = nil
		for _, m := range decoded[[]apitypes.Message](n, n.api("POST", queuePath(name)+"/peek?max=1000", "")) {
			got = append(got, m.Value.Text)
		}
		return len(got) == len(want)
	})
	if !slices.Equal(got, want) {
		n.t.Errorf("%s holds %q, want %q", name, got, want)
	}
}

func queueLifecycle(n *node) {
	const prefix = "заказы:eu/<b>&"
	viaEach(prefix,
		func(q string) { n.submit("/new-queue", "name", q, "limit", "5", "settings", "message-ttl=1h") },
		func(q string) { n.cli("queue", "create", q, "--delivery-limit", "5", "--set", "message-ttl=1h") },
		func(q string) {
			n.api("PUT", queuePath(q), `{"durable":true,"arguments":{"x-delivery-limit":5},"settings":{"message-ttl":"1h"}}`)
		},
		func(q string) { n.hasQueueSettings(q, "delivery-limit", "5", "message-ttl", "1h") })
	viaEach(prefix,
		func(q string) { n.submit("/alter-queue", "name", q, "setting", "max-length", "value", "2") },
		func(q string) { n.cli("queue", "alter", q, "max-length=2") },
		func(q string) { n.api("PATCH", queuePath(q), `{"settings":{"max-length":"2"}}`) },
		func(q string) {
			n.hasQueueSettings(q, "max-length", "2", "message-ttl", "1h")
			n.enqueue(q, "a", "b", "c")
			n.queueHolds(q, "b", "c")
		})
	for body, want := range map[string]int{
		`{"max-length":"9","rate-limit":"x"}`: 400,
		`{"colour":"red"}`:                    400,
		`{"dead-letter-target":"none"}`:       404,
		`{"max-in-flight":"4294967297"}`:      400,
		`{}`:                                  400,
	} {
		if status, text := n.tryAPI("PATCH", queuePath(prefix+"api"), `{"settings":`+body+`}`); status != want {
			n.t.Errorf("%s: %d %s", body, status, text)
		}
	}
	n.hasQueueSettings(prefix+"api", "max-length", "2")
	viaEach(prefix,
		func(q string) { n.contains(n.submit("/purge", "name", q), "2 messages deleted") },
		func(q string) { n.contains(n.cli("queue", "purge", q), "purged of 2 messages") },
		func(q string) { n.contains(n.api("POST", queuePath(q)+"/purge", ""), `"messages": 2`) },
		func(q string) { n.queueHolds(q) })
	viaEach(prefix,
		func(q string) { n.submit("/delete-queue", "name", q) },
		func(q string) { n.cli("queue", "delete", q) },
		func(q string) { n.api("DELETE", queuePath(q), "") },
		func(q string) {
			if status, _ := n.tryAPI("GET", queuePath(q), ""); status != http.StatusNotFound {
				n.t.Errorf("%s after its deletion: status %d", q, status)
			}
		})
}

func peekChangesNothing(n *node) {
	n.cli("queue", "create", "peeked", "--delivery-limit", "2")
	n.enqueue("peeked", "precious")
	for range 4 {
		n.contains(n.cli("queue", "peek", "peeked"), "precious")
		n.contains(n.api("POST", "/v1/queues/peeked/peek", ""), "precious", `"redelivered": false`)
		n.contains(n.page("/messages", "name", "peeked"), "precious")
	}
	if q := n.queue("peeked"); q.Ready != 1 || q.Delivered != 0 {
		n.t.Errorf("after the peeks: %+v", q)
	}
}

func sqsSettings(n *node) {
	viaEach("sqs-",
		func(q string) {
			n.submit("/new-queue", "name", q, "type", "sqs", "limit", "2", "failed", "yes", "settings", "retention=1h")
		},
		func(q string) {
			n.cli("queue", "create", q+"-failed", "--type", "sqs")
			n.cli("queue", "create", q, "--type", "sqs", "--delivery-limit", "2", "--dead-letter-queue", q+"-failed", "--set", "retention=1h")
		},
		func(q string) {
			n.api("PUT", queuePath(q+"-failed"), `{"type":"sqs"}`)
			n.api("PUT", queuePath(q),
				`{"type":"sqs","settings":{"delivery-limit":"2","dead-letter-target":"`+q+`-failed","MessageRetentionPeriod":"3600"}}`)
		},
		func(q string) {
			n.hasQueueSettings(q, "delivery-limit", "2", "dead-letter-target", q+"-failed", "retention", "1h", "visibility-timeout", "30s")
			n.contains(n.aws("AmazonSQS.GetQueueAttributes", `{"QueueUrl":"`+q+`","AttributeNames":["All"]}`), `maxReceiveCount\":2`, `"3600"`)
		})
	viaEach("sqs-",
		func(q string) {
			n.submit("/alter-queue", "name", q, "setting", "delivery-limit", "value", "1")
			n.submit("/alter-queue", "name", q, "setting", "visibility-timeout", "value", "0")
		},
		func(q string) { n.cli("queue", "alter", q, "delivery-limit=1", "visibility-timeout=0s") },
		func(q string) {
			n.api("PATCH", queuePath(q), `{"settings":{"delivery-limit":"1","VisibilityTimeout":"0"}}`)
		},
		func(q string) {
			n.hasQueueSettings(q, "delivery-limit", "1", "visibility-timeout", "0s", "retention", "1h")
			n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"`+q+`","MessageBody":"poison"}`)
			receives := 0
			n.eventually("the message is dead-lettered", func() bool {
				receives += strings.Count(n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"`+q+`"}`), "poison")
				return n.queue(q+"-failed").Ready == 1
			})
			if receives != 1 {
				n.t.Errorf("%s delivered the message %d times", q, receives)
			}
		})
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"by-sqs.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true"},"tags":{"team":"blue"}}`)
	n.hasQueueSettings("by-sqs.fifo", "content-deduplication", "true")
	n.contains(n.cli("queue", "describe", "by-sqs.fifo"), "sqs-fifo", "blue")
	n.contains(n.page("/queue", "name", "by-sqs.fifo"), "SQS FIFO queue", "team=blue")
	for _, refused := range []string{"delivery-limit=3", "dead-letter-target=sqs-api", "retention=1s", "delay=1500ms", "FifoQueue=false"} {
		if _, _, code := n.tryCLI("", "queue", "alter", "by-sqs.fifo", refused); code == 0 {
			n.t.Errorf("%s was accepted", refused)
		}
	}
	n.cli("queue", "alter", "sqs-api", "dead-letter-target=")
	if q := n.queue("sqs-api"); q.Attributes["RedrivePolicy"] != "" || q.Settings[0].Value != "" {
		n.t.Errorf("the redrive policy stays: %+v", q)
	}
}

func purgeOfALog(n *node) {
	n.cli("queue", "create", "purged-stream", "--type", "stream")
	n.enqueue("purged-stream", "kept")
	_, page := n.trySubmit("/purge", "name", "purged-stream")
	_, errs, _ := n.tryCLI("", "queue", "purge", "purged-stream")
	_, body := n.tryAPI("POST", "/v1/queues/purged-stream/purge", "")
	for _, text := range []string{page, errs, body} {
		n.contains(text, "othing was purged")
	}
	n.queueHolds("purged-stream", "kept")
	n.contains(n.page("/queue", "name", "purged-stream"), "durable stream")

	n.cli("topic", "create", "purged-topic")
	n.eventually("the topic is known", func() bool { return n.Broker().Queue("/", "purged-topic") != nil })
	n.enqueue("purged-topic", "kept")
	n.contains(n.cli("queue", "purge", "purged-topic"), "no record was deleted")
	n.contains(n.submit("/purge", "name", "purged-topic"), "The records stay")
	n.contains(n.api("POST", "/v1/queues/purged-topic/purge", ""), `"retained": true`)
}

// numberedMessages creates a queue with the given name and fills it with JSON messages. It also
// creates an empty queue whose name has the suffix "-to".
func (n *node) numberedMessages(name string, count int) (values []string) {
	n.cli("queue", "create", name, name+"-to")
	for i := range count {
		values = append(values, fmt.Sprintf(`{"n":%d,"ok":false}`, i))
	}
	n.enqueue(name, values...)
	return values
}

// latestOperation waits until the newest operation has a state, and returns the operation.
func (n *node) latestOperation(state string) (operation apitypes.Operation) {
	n.t.Helper()
	n.eventually("the operation is "+state, func() bool {
		operation = decoded[[]apitypes.Operation](n, n.api("GET", "/v1/operations", ""))[0]
		if operation.Error != "" {
			n.t.Fatal(operation.Error)
		}
		return operation.State == state
	})
	return operation
}

func redriveAll(n *node) {
	var values []string
	fill := func(q string) string {
		values = n.numberedMessages(q, 80)
		return q + "-to"
	}
	viaEach("all-",
		func(q string) { n.submit("/redrive", "name", q, "to", fill(q)) },
		func(q string) { n.contains(n.cli("queue", "redrive", q, "--to", fill(q)), "80 messages moved") },
		func(q string) {
			n.contains(n.api("POST", queuePath(q)+"/redrive", `{"to":"`+fill(q)+`"}`), `"messages": 80`)
		},
		func(q string) {
			n.latestOperation(apitypes.OperationDone)
			n.contains(n.page("/dead-letters"), "80 messages redriven to "+q+"-to")
			n.queueHolds(q+"-to", values...)
			n.queueHolds(q)
			if from := n.Broker().Queue("/", q); from.Stats().Letters != 80 || from.OwnSettings().Drain.Below != 0 {
				n.t.Errorf("%s was not drained, or still is: %+v, %+v", q, from.Stats(), from.OwnSettings().Drain)
			}
		})
}

func redriveSelection(n *node) {
	fill := func(q string) string {
		n.numberedMessages(q, 4)
		return q + "-to"
	}
	viaEach("some-",
		func(q string) {
			n.submit("/redrive", "name", q, "to", fill(q), "find", "$.n>1", "go", "one", "changes", `[{"path":["ok"],"to":"true"}]`)
		},
		func(q string) {
			n.cli("queue", "redrive", q, "--to", fill(q), "--filter", "$.n>1", "-n", "1", "--edit", "ok=true")
		},
		func(q string) {
			n.api("POST", queuePath(q)+"/redrive", `{"to":"`+fill(q)+`","filter":"$.n>1","max":1,"edits":[{"path":["ok"],"to":"true"}]}`)
		},
		func(q string) {
			n.latestOperation(apitypes.OperationDone)
			n.queueHolds(q+"-to", `{"n":2,"ok":true}`)
			n.queueHolds(q, `{"n":0,"ok":false}`, `{"n":1,"ok":false}`, `{"n":3,"ok":false}`)
		})
}

func steerRedrive(n *node) {
	const total = 200 // lasts far longer than the test, at one message per second
	steer := func(q string, do func(id, verb string)) {
		n.numberedMessages(q, total)
		n.submit("/redrive", "name", q, "to", q+"-to", "rate", "1")
		id := n.latestOperation(apitypes.OperationRunning).ID
		if status, text := n.tryAPI("POST", queuePath(q)+"/redrive", `{"to":"`+q+`-to"}`); status != http.StatusConflict {
			n.t.Errorf("a second redrive: %d %s", status, text)
		}
		for _, step := range [][2]string{
			{"pause", apitypes.OperationPaused},
			{"resume", apitypes.OperationRunning},
			{"stop", apitypes.OperationStopped},
		} {
			do(id, step[0])
			n.latestOperation(step[1])
		}
		n.contains(n.cli("operation", "list"), id)
	}
	viaEach("steered-",
		func(q string) {
			steer(q, func(id, verb string) { n.submit("/job", "job", id, "do", strings.Replace(verb, "stop", "end", 1)) })
		},
		func(q string) { steer(q, func(id, verb string) { n.cli("operation", verb, id) }) },
		func(q string) { steer(q, func(id, verb string) { n.api("POST", "/v1/operations/"+id+"/"+verb, "") }) },
		func(q string) {
			n.eventually("each message is in one of the queues", func() bool { return n.queue(q).Ready+n.queue(q+"-to").Ready == total })
			if drain := n.Broker().Queue("/", q).OwnSettings().Drain; drain.Below != 0 {
				n.t.Errorf("the drain continues: %+v", drain)
			}
		})
}

func exchangesAndBindings(n *node) {
	n.cli("queue", "create", "bound")
	binding := func(x string) string { return `{"source":"` + x + `","destination":"bound","key":"` + x + `.*"}` }
	shown := func(x string, want bool) {
		for _, text := range []string{n.page("/exchanges"), n.cli("binding", "list"), n.api("GET", "/v1/bindings", "")} {
			if strings.Contains(text, x+".*") != want {
				n.t.Errorf("the binding of %s should be shown: %t\n%s", x, want, text)
			}
		}
	}
	viaEach("x:",
		func(x string) {
			n.submit("/new-exchange", "name", x, "type", "topic")
			n.submit("/bind", "name", x, "queue", "bound", "key", x+".*")
		},
		func(x string) {
			n.cli("exchange", "create", x, "--type", "topic")
			n.cli("binding", "create", x, "bound", "--key", x+".*")
		},
		func(x string) {
			n.api("PUT", "/v1/exchanges/"+x, `{"type":"topic","durable":true}`)
			n.api("POST", "/v1/bindings", binding(x))
		},
		func(x string) {
			n.contains(n.api("GET", "/v1/exchanges/"+x, ""), `"type": "topic"`, `"durable": true`)
			shown(x, true)
		})
	viaEach("x:",
		func(x string) { n.submit("/bind", "name", x, "queue", "bound", "key", x+".*", "do", "unbind") },
		func(x string) { n.cli("binding", "delete", x, "bound", "--key", x+".*") },
		func(x string) { n.api("POST", "/v1/bindings/remove", binding(x)) },
		func(x string) { shown(x, false) })
	viaEach("x:",
		func(x string) { n.submit("/delete-exchange", "name", x) },
		func(x string) { n.cli("exchange", "delete", x) },
		func(x string) { n.api("DELETE", "/v1/exchanges/"+x, "") },
		func(x string) {
			if status, _ := n.trySubmit("/delete-exchange", "name", x); status != http.StatusNotFound {
				n.t.Errorf("deleting %s again: status %d", x, status)
			}
		})
}

func queuePolicies(n *node) {
	viaEach("governed-",
		func(p string) {
			n.submit("/put-policy", "name", p, "pattern", p, "apply-to", "queues", "definition", `{"max-length":7}`)
		},
		func(p string) { n.cli("policy", "set", p, p, "max-length=7") },
		func(p string) {
			n.api("PUT", "/v1/policies/"+p, `{"pattern":"`+p+`","applyTo":"queues","definition":{"max-length":7}}`)
		},
		func(p string) {
			n.contains(n.page("/policies"), p, `{"max-length":7}`)
			n.contains(n.cli("policy", "list"), p, `{"max-length":7}`)
			n.cli("queue", "create", p)
			n.hasQueueSettings(p, "max-length", "7")
			n.contains(n.page("/queue", "name", p), "(by a policy)", "with policy "+p)
		})
	viaEach("governed-",
		func(p string) { n.submit("/delete-policy", "name", p) },
		func(p string) { n.cli("policy", "delete", p) },
		func(p string) { n.api("DELETE", "/v1/policies/"+p, "") },
		func(p string) {
			n.eventually("the policy's limit is lifted", func() bool { // queues adopt a policy change in the background
				q := decoded[apitypes.Queue](n, n.api("GET", queuePath(p), ""))
				return !slices.ContainsFunc(q.Settings, func(s apitypes.QueueSetting) bool { return s.Source == "policy" })
			})
			if q := n.queue(p); len(q.Policies) > 0 {
				n.t.Errorf("%s still has %v", p, q.Policies)
			}
		})
}

func scheduledMessages(n *node) {
	change := func(q string, do func(x apitypes.Scheduled, verb string)) {
		n.cli("queue", "create", q, "--type", "sqs", "--set", "delay=15m")
		for _, body := range []string{"cancelled", "early"} {
			n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"`+q+`","MessageBody":"`+body+`"}`)
		}
		var list []apitypes.Scheduled
		n.eventually("both messages are scheduled", func() bool {
			list = decoded[[]apitypes.Scheduled](n, n.cli("schedule", "list", q, "-o", "json"))
			return len(list) == 2 && strings.Count(n.page("/queue", "name", q), "Deliver now") == 2
		})
		for _, x := range list {
			do(x, []string{"cancel", "now"}[x.Offset])
		}
	}
	viaEach("delayed-",
		func(q string) {
			change(q, func(x apitypes.Scheduled, verb string) {
				n.submit("/deliver", "name", q, "do", verb, "at", strconv.FormatInt(x.At, 10), "offset", strconv.FormatInt(x.Offset, 10))
			})
		},
		func(q string) {
			change(q, func(x apitypes.Scheduled, verb string) { n.cli("schedule", verb, q, strconv.FormatInt(x.Offset, 10)) })
		},
		func(q string) {
			change(q, func(x apitypes.Scheduled, verb string) {
				n.api("POST", queuePath(q)+"/schedule/"+verb, fmt.Sprintf(`{"at":%d,"offset":%d}`, x.At, x.Offset))
			})
		},
		func(q string) { n.queueHolds(q, "early") })
}
