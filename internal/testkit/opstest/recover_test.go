package opstest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// recipe returns the commands of a section of the manual, without the program's name.
func recipe(t *testing.T, path, heading string) (commands []string) {
	page, err := os.ReadFile("../../../docs/" + path)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, line := range regexp.MustCompile(`(?m)^polylog (.*)$`).FindAllStringSubmatch(section, -1) {
		commands = append(commands, line[1])
	}
	return commands
}

func TestGettingOneTopicAndOneQueueBack(t *testing.T) {
	t.Parallel()
	var hooks atomic.Int32
	outside := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { hooks.Add(1) }))
	defer outside.Close()
	folder := t.TempDir()
	n := startNode(t, "", func(c *config.Config) { c.Tier.URL = "file://" + folder })
	run := func(n *node, command string) string { return n.cli(strings.Fields(command)...) }
	for _, topic := range []string{"orders", "other"} {
		run(n, "topic create -p 1 "+topic)
		n.api("POST", "/v1/topics/"+topic+"/records", `[{"value":"first"},{"value":"second"},{"value":"third"}]`)
		run(n, "consume --group billing --num 1 "+topic)
	}
	run(n, "topic create -p 1 alerts -c local.retention.bytes=0")
	run(n, "connector create notify connector.class=polylog.HttpSink topics=alerts url="+outside.URL)
	run(n, "queue create jobs --max-length 10")
	n.api("POST", "/v1/queues/jobs/messages", "purged")
	cut := decoded[apitypes.Cut](n, run(n, "backup now --format json"))

	run(n, "topic delete orders")
	run(n, "queue purge jobs")
	run(n, "consume --group billing --num 1 other")
	n.api("POST", "/v1/queues/jobs/messages", "newer")
	run(n, "backup now")

	values := map[string]string{
		"BUCKET":   "file://" + folder,
		"TIMELINE": cut.Timeline,
		"TIME":     cut.Time.Format(time.RFC3339Nano),
		"LOGIN":    "guest:guest",
	}
	expand := func(command string) string {
		return os.Expand(command, func(name string) string { return values[name] })
	}
	commands := recipe(t, "operate/backup.md", "Get one topic or queue back")
	opened := startNode(t, "", func(c *config.Config) { c.Restore = restoreSettings(t, strings.Fields(expand(commands[0]))[1:]) })
	values["COPY_KAFKA"], values["COPY_HTTP"] = opened.Address("kafka", false), opened.Address("http", false)
	for range 3 { // work for the copy's sink, and enough for an upload
		opened.api("POST", "/v1/topics/alerts/records", `[{"value":"`+strings.Repeat("x", 400<<10)+`"}]`)
	}
	for _, command := range []string{"backup resume", "backup now", "tier take-over --timeline " + cut.Timeline} {
		opened.refuses(command, 5, "--restore-mode inspect")
	}
	n.contains(run(n, expand("mirror create plain --from $COPY_KAFKA --topics orders --dry-run")), `"billing"`, "--fill-groups")
	for _, command := range commands[1:] {
		run(n, expand(command))
	}

	n.api("POST", "/v1/topics/orders/records", `[{"value":"fourth"}]`)
	for command, want := range map[string]string{
		"consume --exit orders":                  "first\nsecond\nthird\nfourth\n",
		"consume --group billing --num 1 orders": "second\n",
		"consume --group billing --num 1 other":  "third\n",
	} {
		if got := run(n, command); got != want {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
	n.contains(run(n, "queue peek jobs"), "purged", "newer")
	if entries, err := os.ReadDir(folder); err != nil || len(entries) != 2 || hooks.Load() != 0 {
		t.Errorf("the copy has sent %d webhooks, and the bucket has %v (%v)", hooks.Load(), entries, err)
	}
	n.api("POST", "/v1/topics/alerts/records", `[{"value":"real"}]`)
	n.eventually("the same sink works in the cluster", func() bool { return hooks.Load() > 0 })
}

func TestEmptyVolumeWithTheOldBucketIsReported(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	sameBucket := func(c *config.Config) { c.Tier.URL = "file://" + folder }
	original := startNode(t, "", sameBucket)
	original.cli("backup", "now")
	empty := startNode(t, "", sameBucket)
	empty.eventually("the metric is set", func() bool {
		return strings.Contains(empty.api("GET", "/metrics", ""), "\npolylog_backup_foreign 1\n")
	})
	empty.contains(empty.fails(1, "check", "backup"), "another cluster's backup", "--restore-from")
	original.contains(original.api("GET", "/metrics", ""), "\npolylog_backup_foreign 0\n")
}

func TestPromotionWaitsForANewMirrorsTopics(t *testing.T) {
	t.Parallel()
	source, n := single(t), single(t)
	for i := range 8 {
		name := "orders" + strconv.Itoa(i)
		source.cli("topic", "create", name)
		n.cli("mirror", "create", name, "--from", source.Address("kafka", false), "--topics", name)
		named := []string{`{}`, `{"topics":["` + name + `"]}`}[i%2]
		n.contains(n.api("POST", "/v1/mirrors/"+name+"/promote", named), name)
	}
	n.refuses("mirror promote orders1 other", 4, "has no topic 'other'")
}

// restoreSettings reads the flags of 'polylog serve'.
func restoreSettings(t *testing.T, flags []string) (r config.Restore) {
	fields := map[string]*string{
		"--data-dir": new(string), "--restore-from": &r.From, "--restore-mode": &r.Mode, "--restore-timeline": &r.Timeline, "--restore-at": &r.At,
	}
	for ; len(flags) > 0; flags = flags[2:] {
		if fields[flags[0]] == nil {
			t.Fatalf("the test does not know the flag %s", flags[0])
		}
		*fields[flags[0]] = flags[1]
	}
	return r
}
