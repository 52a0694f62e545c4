package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestFind(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"text": findText, "SQS ids": findSQSIDs, "entry ids": findEntryIDs,
		"to the end": findToTheEnd, "many partitions": findInManyPartitions,
		"unsearched": findListsUnsearched, "permissions": findWithPermissions, "refusals": refuseSearches,
	})
}

// A vhost with schemas is searched record by record, so this test has a server of its own.
func TestFindWithSchemas(t *testing.T) {
	t.Parallel()
	n := single(t)
	findDecoded(n)
	findText(n)
}

// find runs a whole search through the command line.
func (n *node) find(args ...string) apitypes.Search {
	n.t.Helper()
	return decoded[apitypes.Search](n, n.cli(append([]string{"message", "find", "-o", "json"}, args...)...))
}

// finds checks the matches of a search, each given as "NAME PARTITION/OFFSET", in any order.
func (n *node) finds(commandLine string, want ...string) apitypes.Search {
	n.t.Helper()
	found := n.find(strings.Fields(commandLine)...)
	var got []string
	for _, m := range found.Matches {
		got = append(got, fmt.Sprintf("%s %d/%d", m.Name, m.Partition, m.Offset))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) || found.Cursor != "" {
		n.t.Fatalf("message find %s: %.300q with the cursor %q, want %.300q", commandLine, got, found.Cursor, want)
	}
	return found
}

// unsearchedOf lists what a search has left out of an object.
func unsearchedOf(found apitypes.Search, name string) (all []string) {
	for _, u := range found.Unsearched {
		if u.Name == name {
			all = append(all, strings.TrimSpace(u.Reason+" "+u.Range()))
		}
	}
	return all
}

func findEntryIDs(n *node) {
	for _, id := range []string{"77-0", "77-1", "78-0"} {
		n.redisCommand("XADD", "entries", id, "value", "at "+id[:2])
	}
	n.finds("--id 77-1", "entries 0/1")
	n.finds("--id 78-0 --in entries", "entries 0/2")
	n.finds("77 --id 77-0 --in entries", "entries 0/0")
	n.finds("absent --id 77-0 --in entries")
	n.finds("--id 77-2 --in entries")
}

func findText(n *node) {
	n.cli("topic", "create", "people")
	n.cli("queue", "create", "letters")
	n.exits(0, "a={\"name\":\"M\\u00fcller\"}\nab={\"name\":\"Meier\"}\n", "produce people -k =")
	n.exits(0, "b=MÜLLER, compressed\n", "produce people -k = --compress zstd")
	n.enqueue("letters", "Dear Mr Müller")
	n.finds("müller", "people 0/0", "people 0/2", "letters 0/0")
	n.finds("Müller compressed --in people", "people 0/2")
	n.finds("$.name=Müller", "people 0/0")
	n.finds("--key a --in people", "people 0/0")
	n.finds("Meier --key a --in people")
	n.finds("--id 0/1 --in people", "people 0/1")
	n.finds("--id 0/3 --in people")
	n.finds("Nobody --in people")
	n.finds("Meier --since 1h", "people 0/1")
	n.eventually("the record is older than a millisecond", func() bool { return len(n.find("Meier", "--since", "1ms").Matches) == 0 })
	n.exits(0, "", "message find Müller --in letters", "letters", "0/0", "Dear Mr Müller", "1 found among the 1 message searched")
	n.contains(n.page("/search", "find", "Müller"), `M\u00fcller`, "Dear Mr Müller", "3 messages.")
	n.contains(n.page("/messages", "name", "people", "find", "Müller"), `M\u00fcller`, "2 messages.", "3 records searched")
	n.contains(n.page("/messages", "name", "people", "find", "Müller", "from", "start"), `M\u00fcller`, "2 messages.")
	metrics := n.api("GET", "/metrics", "")
	if !strings.Contains(metrics, "polylog_search_running 0\n") || strings.Contains(metrics, "polylog_search_matches_total 0\n") {
		n.t.Error("the metrics do not count the searches")
	}
}

func findSQSIDs(n *node) {
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"ids-failed"}`)
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"ids","Attributes":{"RedrivePolicy":`+
		`"{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:ids-failed\",\"maxReceiveCount\":1}"}}`)
	send := func(body string) string {
		return decoded[struct{ MessageID string }](n, n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"ids","MessageBody":"`+body+`"}`)).MessageID
	}
	poison := send("poison")
	if m := n.finds("--id "+poison, "ids 0/0").Matches[0]; m.ID != poison || m.Value.Text != "poison" {
		n.t.Errorf("found %+v", m)
	}
	n.finds(poison, "ids 0/0")
	n.contains(n.page("/messages", "name", "ids", "find", poison), "poison", "1 message.")
	n.eventually("the message is dead-lettered and freed", func() bool {
		n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"ids","VisibilityTimeout":0}`)
		return len(n.find("poison", "--in", "ids").Matches) == 0 && len(n.find("poison", "--in", "ids-failed").Matches) == 1
	})
	send("other")
	found := n.finds("--id "+poison, "ids 0/0", "ids-failed 0/0")
	letter, origin := found.Matches[0], found.Matches[1]
	if letter.ID != poison || letter.PathText() != "dead-lettered by ids (delivery_limit)" || origin.Read {
		n.t.Errorf("found %+v and %+v", letter, origin)
	}
	for _, u := range found.Unsearched {
		if u.Name == "ids" && strings.Contains(u.Detail, "retention") {
			n.t.Errorf("this advice would delete an SQS queue's messages: %s", u.Detail)
		}
	}
	n.finds("--id 00000000-0000-4000-8000-000000000000")
}

func findDecoded(n *node) {
	n.cli("topic", "create", "encoded")
	n.exits(0, `"string"`, "schema register encoded-key - --type avro")
	n.exits(0, orderV1, "schema register encoded-value - --type avro")
	n.exits(0, `"k1"={"id":1,"total":987654}`, "produce encoded -k = --key-schema latest --value-schema latest")
	if m := n.finds("987654", "encoded 0/0").Matches[0]; m.Value.Text != `{"id":1,"total":987654}` {
		n.t.Errorf("the value is %+v", m.Value)
	}
	n.finds("--key k1", "encoded 0/0")
}

// The batches are longer than a part has matches, so parts end inside batches.
func findToTheEnd(n *node) {
	n.cli("topic", "create", "long")
	var lines strings.Builder
	var want []string
	for i := range 25_000 {
		lines.WriteString("filler")
		if i%97 == 0 || i > 24_700 {
			lines.WriteString(" wanted")
			want = append(want, fmt.Sprintf("long 0/%d", i))
		}
		lines.WriteByte('\n')
	}
	n.exits(0, lines.String(), "produce long")
	if found := n.finds("wanted --in long -n 0", want...); found.Records != 25_000 || len(found.Unsearched) > 0 {
		n.t.Errorf("%d records were searched, but not %+v", found.Records, found.Unsearched)
	}
	found := n.find("wanted", "--in", "long", "-n", "150")
	if len(found.Matches) != 150 || found.Matches[0].Offset != 24_999 || found.Cursor == "" {
		n.t.Errorf("%d matches, with the cursor %q", len(found.Matches), found.Cursor)
	}
	n.contains(n.page("/messages", "name", "long", "find", "wanted"), "100 messages.", "data-continue", "<progress")
}

// The topic has more partitions than take turns at once.
func findInManyPartitions(n *node) {
	n.cli("topic", "create", "wide", "--partitions", "140")
	var records, want []string
	for p := range 140 {
		records, want = append(records, fmt.Sprintf(`{"partition":%d,"value":"everywhere"}`, p)), append(want, fmt.Sprintf("wide %d/0", p))
	}
	n.api("POST", "/v1/topics/wide/records", "["+strings.Join(records, ",")+"]")
	n.finds("everywhere -n 0", want...)
	part := decoded[apitypes.Search](n, n.api("GET", "/v1/messages?text=everywhere", ""))
	n.cli("topic", "delete", "wide")
	n.contains(n.api("GET", "/v1/messages?text=everywhere&cursor="+part.Cursor, ""), `"vanished"`)
}

func findListsUnsearched(n *node) {
	n.cli("topic", "create", "trimmed")
	n.exits(0, "gone\ngone\nkept\n", "produce trimmed")
	n.cli("topic", "trim", "trimmed", "--before", "2")
	if got := unsearchedOf(n.finds("gone --in trimmed"), "trimmed"); !slices.Equal(got, []string{"removed 0/0 to 0/1"}) {
		n.t.Errorf("unsearched: %q", got)
	}
	n.cli("queue", "create", "freeing", "retaining")
	n.cli("queue", "alter", "retaining", "retention=24h")
	for _, name := range []string{"freeing", "retaining"} {
		n.exits(0, "settled\n", "produce "+name) // with a timestamp, from which retention counts
		n.cli("queue", "purge", name)
	}
	n.eventually("the queue has freed its message", func() bool { return len(n.find("settled", "--in", "freeing").Matches) == 0 })
	n.finds("settled", "retaining 0/0")
	n.exits(0, "", "message find settled --in freeing", "0 found", "not searched", `"freeing" 0/0`, "retention=24h")
	n.contains(n.page("/search", "find", "settled", "in", "freeing"), "No match.", "0/0: acknowledged or removed")
}

func findWithPermissions(n *node) {
	n.cli("queue", "create", "own-secrets", "written-secrets", "other-secrets")
	for _, name := range []string{"own-secrets", "written-secrets", "other-secrets"} {
		n.enqueue(name, "classified", "classified")
	}
	n.addUser("seeker", "management")
	n.cli("permission", "set", "seeker", "--only", "--read", "^own-", "--write", "^written-")
	seeker := n.as("seeker:secret")
	found := seeker.finds("classified", "own-secrets 0/0", "own-secrets 0/1")
	if len(found.Unsearched) != 1 || !slices.Equal(unsearchedOf(found, "written-secrets"), []string{"denied"}) {
		n.t.Errorf("unsearched: %+v", found.Unsearched)
	}
	if status, _ := seeker.tryAPI("GET", "/v1/messages?text=classified&in=written-secrets", ""); status != http.StatusForbidden {
		n.t.Errorf("a search of a queue that may not be read: %d", status)
	}
	cursor := n.find("classified", "--in", "other-secrets", "-n", "1").Cursor
	answer := seeker.api("GET", "/v1/messages?text=classified&cursor="+cursor, "")
	if cursor == "" || strings.Contains(answer, "other-secrets") {
		n.t.Errorf("with the administrator's cursor %q: %s", cursor, answer)
	}
}

func refuseSearches(n *node) {
	for query, want := range map[string]int{
		"":                                  400,
		"text=+":                            400,
		"text=$.a!5":                        400,
		"text=a&cursor=x":                   400,
		"text=a&since=soon":                 400,
		"text=a&since=-1h":                  400,
		"text=a&partition=0":                400,
		"text=a&max=0":                      400,
		"text=a&in=nothing":                 404,
		"text=" + strings.Repeat("a", 5000): 400,
	} {
		if status, answer := n.tryAPI("GET", "/v1/messages?"+query, ""); status != want {
			n.t.Errorf("%.40s: %d %s", query, status, answer)
		}
	}
	n.exits(2, "", "message find", "say what to find")
}
