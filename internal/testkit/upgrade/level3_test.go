package upgrade

import (
	"encoding/xml"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// This file reads the objects of feature level 3, and continues their work.

// hasLevel3 reports whether a release's folders are at feature level 3 or above.
func hasLevel3(release string) bool {
	return hasLevel2(release) && filepath.Base(release) != "11a9b49f"
}

// removals returns what the server knows about messages that are gone: the trash, accounts,
// records that groups have missed, and unroutable messages. Objects that a release lacks are nil.
func (n *node) removals() object {
	n.t.Helper()
	all := object{}
	for _, era := range eras {
		for field, paths := range map[string][]string{
			"account":    {"queues/%s.classic", "queues/%s.quorum", "queues/%s.short", "queues/%s.ttl", "queues/%s.careful", "topics/%s.trimmed", "groups/%s.shared"},
			"unroutable": {"exchanges/%s.sparse", "sns-topics/%s-sns"},
		} {
			for _, path := range paths {
				var answer object
				path = fmt.Sprintf(path, era)
				n.call("guest:guest", "GET", "/v1/"+path, nil, &answer)
				all[path] = without(answer[field], "since", "until", "last")
			}
		}
	}
	var groups []apitypes.Group
	n.do("GET /v1/groups", nil, &groups)
	missed := object{}
	for _, g := range groups {
		if g.Missed > 0 {
			missed[g.Stream+" "+g.Name] = g.Missed
		}
	}
	var trashed []apitypes.Trashed
	n.do("GET /v1/trash", nil, &trashed)
	var trash []string
	for _, x := range trashed {
		trash = append(trash, fmt.Sprintf("%s %s with %d offsets, kept for %s", x.Type, x.Name, x.Offsets, x.Expires.Sub(x.Deleted)))
	}
	slices.Sort(trash)
	all["missed"], all["trash"] = missed, trash
	return all
}

// continueLevel3 restores from the trash, and gives input to a query with standard semantics, a
// counter, and a subscription that has no queue. continueQueries must have added its order.
func (n *node) continueLevel3(era string) {
	n.t.Helper()
	n.restore(era + ".deleted")
	if records := n.partition(era+".deleted", 0, nil).Records; len(records) != 3 {
		n.t.Errorf("the restored topic has %+v", records)
	}
	restored := n.restore(era + ".trashed")
	var messages []message
	n.do("POST /api/queues/%2F/"+era+".trashed/get", object{"count": 10, "ackmode": "ack_requeue_false", "encoding": "auto"}, &messages)
	if restored.Bindings != 1 || len(messages) != 1 || messages[0].Payload != "in the trash" {
		n.t.Errorf("the queue is restored as %+v, with %+v", restored, messages)
	}

	n.selects("SELECT * FROM "+era+"_thirds;", `["ann",19.999999] ["bob",1.666667]`)
	if count := n.redis()("INCR", era+"-redis:counter"); count != "43" {
		n.t.Errorf("the counter continues with %v", count)
	}

	const body = "the queue exists now"
	n.aws(sqs+"CreateQueue", `{"QueueName":"%s-sqs-absent"}`, era)
	n.publish(era+"-early", "&Message="+body)
	n.receives(era+"-sqs-absent", body)
}

// restore takes an object out of the trash.
func (n *node) restore(name string) (restored apitypes.Restored) {
	n.t.Helper()
	var trash []apitypes.Trashed
	n.do("GET /v1/trash", nil, &trash)
	i := slices.IndexFunc(trash, func(x apitypes.Trashed) bool { return x.Name == name })
	if i < 0 {
		n.t.Fatalf("the trash lacks %s: %+v", name, trash)
	}
	n.do(fmt.Sprintf("POST /v1/trash/%d/restore", trash[i].ID), object{}, &restored)
	return restored
}

// repeatClaimed repeats a message of a FIFO topic, which must get the id that the release gave it.
// That holds for five minutes.
func (n *node) repeatClaimed(era string) {
	n.t.Helper()
	var published struct {
		ID string `xml:"PublishResult>MessageId"`
	}
	err := xml.Unmarshal(n.publish(era+"-pair.fifo", "&Message=claimed&MessageGroupId=g"), &published)
	if want := n.redis()("GET", era+"-claimed"); err != nil || published.ID != want {
		n.t.Errorf("the repeated message has the id %q, want %v: %v", published.ID, want, err)
	}
}

// startMirroredJobs starts the query that a standby has kept for its source.
func (n *node) startMirroredJobs() {
	n.t.Helper()
	n.do("POST /v1/mirrors/main/start-jobs", object{}, nil)
	n.execute("INSERT INTO numbers VALUES (7); FLUSH;")
	n.selects("SELECT * FROM tally;", `[7,2]`)
}

// Deleting frees the disk at once in a folder that was in use before there was a trash, as it did then.
func TestOnlyLaterFoldersHaveATrashByDefault(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]bool{"11a9b49f": false, "3c981189": true} {
		n := open(t, filepath.Join("testdata", release, "stopped.tar.zst"), 0)
		if kept := n.s.Broker().Metadata.TrashRetention(); (kept > 0) != want {
			t.Errorf("a folder of %s keeps deleted objects for %s", release, kept)
		}
	}
}
