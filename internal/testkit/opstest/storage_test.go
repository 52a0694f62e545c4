package opstest

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// fails runs a command that must end with the given exit code, and returns all its output.
func (n *node) fails(code int, args ...string) string {
	n.t.Helper()
	out, errs, got := n.tryCLI("", args...)
	if got != code {
		n.t.Errorf("polylog %s: exit %d, want %d\n%s%s", strings.Join(args, " "), got, code, out, errs)
	}
	return out + errs
}

// must ends the test if err is not nil.
func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) tier() apitypes.Tier { return decoded[apitypes.Tier](n, n.api("GET", "/v1/tier", "")) }

// showsTieredDefault checks the remote.storage.enable that Kafka's DescribeConfigs reports.
func (n *node) showsTieredDefault(topic, want string) {
	n.t.Helper()
	if out := n.cli("topic", "describe", topic, "-o", "wide"); !regexp.MustCompile(`remote\.storage\.enable +` + want).MatchString(out) {
		n.t.Errorf("remote.storage.enable of %s is not %s:\n%s", topic, want, out)
	}
}

func TestWithoutObjectStorage(t *testing.T) {
	t.Parallel()
	n := single(t)
	for _, noun := range []string{"tier", "backup"} {
		n.contains(n.cli(noun, "status"), "no object storage")
		n.contains(n.cli("check", noun), "no object storage")
	}
	n.contains(n.page("/storage"), "no object storage")
	for _, command := range []string{
		"tier verify", "tier verify --read", "tier take-over", "backup list", "backup now", "backup verify", "backup resume",
	} {
		n.contains(n.fails(5, strings.Fields(command)...), "tier.url")
	}
	for _, form := range []string{"/verify-tier", "/take-over", "/back-up", "/verify-backup", "/resume-restored"} {
		if status, _ := n.trySubmit(form); status != http.StatusConflict {
			t.Errorf("%s: status %d", form, status)
		}
	}
	n.contains(n.fails(2, "backup", "verify", "--at", "noon"), "is not a time")
	n.contains(n.fails(2, "tier", "take-over", "--timeline", ""), "is empty")
	n.contains(n.fails(5, "tier", "take-over", "--timeline", "xyz"), "is not a timeline")
	n.cli("topic", "create", "local")
	n.showsTieredDefault("local", "false")

	const warning = "local.retention.ms applies once there is object storage"
	n.contains(n.fails(0, "topic", "create", "idle", "-c", "local.retention.ms=1"), warning)
	n.contains(n.fails(0, "topic", "alter", "local", "-c", "local.retention.ms=1"), warning)
	n.contains(n.cli("topic", "describe", "idle"), warning)
	n.contains(n.api("GET", "/v1/topics/idle", ""), warning)
	n.contains(n.page("/topic", "name", "idle"), warning)
}

// TestBucketNotInEffect: messages do not deny a tier.url that has yet to take effect.
func TestBucketNotInEffect(t *testing.T) {
	t.Parallel()
	n := startNode(t, "", func(c *config.Config) { c.Tier.URL = "file://" + filepath.Join(t.TempDir(), "missing") })
	n.contains(n.fails(0, "topic", "create", "early", "-c", "local.retention.ms=1"), "applies once", "not in effect yet")
	n.contains(n.fails(5, "topic", "alter", "early", "-c", "remote.storage.enable=true"), "not in effect yet")
	n.eventually("the cause is known", func() bool { return strings.Contains(n.cli("tier", "status"), "does not exist") })
	n.wantNoWait("the bucket does not exist")
}

// wantNoWait checks that 'backup now' fails with a cause, without waiting through it first.
func (n *node) wantNoWait(cause string) {
	n.t.Helper()
	out := n.fails(5, "backup", "now")
	if !strings.Contains(out, cause) || strings.Contains(out, "keeps trying") || strings.Count(out, "waiting") > 1 {
		n.t.Errorf("backup now prints:\n%s", out)
	}
}

func TestBackUpToALostBucket(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "bucket")
	n := startNode(t, "", func(c *config.Config) {
		c.Tier.URL = "file://" + folder
		if err := os.Mkdir(folder, 0o700); err != nil {
			t.Fatal(err)
		}
	})
	n.cli("backup", "now")
	n.must(os.Rename(folder, folder+"-moved"))
	n.wantNoWait("the bucket does not exist")
	n.must(os.Rename(folder+"-moved", folder))
	n.cli("backup", "now") // the recorded failure does not end it
}

// TestObjectStorage follows one record into a bucket and back into a restored cluster. Each step
// builds on the one before.
func TestObjectStorage(t *testing.T) {
	t.Parallel()
	withBucket(t, func(n *node, folder string) {
		tierOneRecord(n, folder)
		verifyTieredObjects(n, folder)
		n.eventually("a cold search finds the record", func() bool { // only now, since it caches the record
			out, _, _ := n.tryCLI("", "message", "find", "record", "--in", "old", "--cold")
			return strings.Contains(out, "an old record")
		})
		backUpAndVerify(n, folder)
		timeline := n.tier().Timeline
		restoreAndResume(n, folder)
		verifyReleasedObjects(n, folder, timeline)
		compactAfterTrim(n)
	})
}

// withBucket runs a test on a single node and at a follower, each with a folder as its bucket.
func withBucket(t *testing.T, test func(n *node, folder string)) {
	onBoth(t, func(c *config.Config) { c.Tier.URL = "file://" + t.TempDir() }, func(n *node) {
		n.eventually("the cluster has a bucket", func() bool { return n.tier().Enabled })
		test(n, strings.TrimPrefix(n.tier().URL, "file://"))
	})
}

// loseLaterObject deletes the topic "brief" and its object, the first of two. A cut from before the
// upload does not need that object.
func loseLaterObject(n *node, folder string, earlier apitypes.Cut) {
	n.eventually("both topics are tiered", func() bool { return n.tier().Objects == 2 })
	n.api("DELETE", "/v1/topics/brief?permanent=true", "")
	n.eventually("the object is released", func() bool { return n.tier().Objects == 1 })
	partitions, err := filepath.Glob(filepath.Join(folder, earlier.Timeline, "data", "*"))
	n.must(err)
	n.must(os.RemoveAll(partitions[0]))
	n.cli("backup", "verify", "--at", earlier.Time.Format(apitypes.CutTimeLayout))
}

func tierOneRecord(n *node, folder string) {
	earlier := decoded[apitypes.Cut](n, n.cli("backup", "now", "-o", "json"))
	n.api("PUT", "/v1/topics/brief", `{"partitions":1,"settings":{"local.retention.bytes":"0"}}`)
	n.api("POST", "/v1/topics/brief/records", `[{"value":"a brief record"}]`)
	n.api("PUT", "/v1/topics/old", `{"partitions":1,"settings":{"local.retention.bytes":"0"}}`)
	n.api("PUT", "/v1/topics/off", `{"partitions":1,"settings":{"remote.storage.enable":"false"}}`)
	n.showsTieredDefault("old", "true")
	n.showsTieredDefault("off", "false")
	n.api("POST", "/v1/topics/old/records", `[{"value":"an old record"}]`)
	loseLaterObject(n, folder, earlier)
	var tiered *apitypes.TieredPartition
	n.eventually("only the bucket has the record", func() bool {
		tiered = decoded[apitypes.Topic](n, n.api("GET", "/v1/topics/old", "")).Partitions[0].Tiered
		return tiered != nil && tiered.LocalStart == 1 && n.tier().Objects == 1
	})
	status := decoded[apitypes.Tier](n, n.cli("tier", "status", "-o", "json"))
	if tiered.End != 1 || tiered.LocalBytes != 0 || tiered.Bytes == 0 || tiered.Bytes != status.Bytes {
		n.t.Errorf("the partition has %+v, and the cluster %+v", tiered, status)
	}
	listing{"/v1/tier", "/storage", []string{"tier", "status"}}.shows(n, true, "file://"+folder, status.Timeline)
	n.contains(n.page("/topic", "name", "old"), "in object storage, 0 B on disk")
	n.contains(n.api("GET", "/metrics", ""), "\npolylog_tier_enabled 1\n", `polylog_tier_objects{state="live"} 1`)
	n.contains(n.cli("check", "tier"), folder)
	if got := unsearchedOf(n.finds("record --in old"), "old"); !slices.Equal(got, []string{"tiered 0/0"}) {
		n.t.Errorf("a search without --cold has left out %q", got)
	}
}

// compactAfterTrim follows the guide's steps for switching a tiered topic to compaction.
func compactAfterTrim(n *node) {
	n.cli("topic", "create", "keyed", "-p", "1", "-c", "local.retention.bytes=0")
	for range 2 { // a mebibyte is uploaded at once; less would wait for ten seconds
		n.api("POST", "/v1/topics/keyed/records", `[{"key":"k","value":"`+strings.Repeat("v", 600<<10)+`"}]`)
	}
	n.eventually("the records are tiered", func() bool {
		return decoded[apitypes.Topic](n, n.api("GET", "/v1/topics/keyed", "")).Partitions[0].Tiered != nil
	})
	compact := []string{"topic", "alter", "keyed", "-c", "cleanup.policy=compact"}
	n.contains(n.fails(5, compact...), "INVALID_CONFIG", "has records in object storage")
	n.contains(n.fails(0, "topic", "alter", "keyed", "-c", "remote.storage.enable=false"), "local.retention.bytes has no effect")
	n.cli("topic", "trim", "keyed", "--partition", "0", "--before", "2")
	n.contains(n.fails(0, compact...), "topic keyed changed")
}

func verifyTieredObjects(n *node, folder string) {
	files, err := filepath.Glob(filepath.Join(folder, n.tier().Timeline, "data", "*", "*"))
	if err != nil || len(files) == 0 {
		n.t.Fatalf("the bucket has the objects %v: %v", files, err)
	}
	n.contains(n.cli("tier", "verify", "--read"), "in 1 object: 0 missing, 0 damaged, 0 unknown")
	n.contains(n.submit("/verify-tier"), "The bucket has every tiered object")

	// An aborted upload may have left a second file, so all are changed.
	originals := map[string][]byte{}
	for _, file := range files {
		originals[file], err = os.ReadFile(file)
		n.must(err)
		changed := slices.Clone(originals[file])
		changed[len(changed)/2] ^= 1
		n.must(os.WriteFile(file, changed, 0o600))
	}
	n.cli("tier", "verify") // the size is right
	n.contains(n.fails(1, "tier", "verify", "--read"), "0 missing, 1 damaged", "0-0",
		"old, partition 0", "polylog topic trim old -p 0 --before 1")
	n.cli("tier", "verify")
	n.contains(n.fails(1, "check", "tier"), "a verification has found")

	for _, file := range files {
		n.must(os.Truncate(file, 10))
	}
	n.contains(n.fails(1, "tier", "verify"), "0 missing, 1 damaged")
	n.contains(n.submit("/verify-tier"), "The bucket lacks 1 of 1 tiered object")

	for _, file := range files {
		n.must(os.Rename(file, file+"-moved"))
	}
	n.contains(n.fails(1, "tier", "verify", "--read"), "1 missing, 0 damaged", "-moved")
	n.contains(n.submit("/verify-tier"), "The bucket lacks 1 of 1 tiered object")
	r := decoded[apitypes.TierReport](n, n.api("POST", "/v1/tier/verify", ""))
	if r.OK || len(r.Missing) != 1 || len(r.Unknown) != len(files) {
		n.t.Errorf("the API reports %+v", r)
	}

	n.contains(n.fails(5, "consume", "old", "--exit", "--timeout", "2s"), "object storage", "polylog health")

	for file, data := range originals {
		n.must(os.WriteFile(file, data, 0o600))
	}
	n.contains(n.cli("tier", "verify"), "0 missing", "-moved") // an unknown object is no failure
	n.wantNoFinding("tier")
}

func (n *node) wantNoFinding(noun string) {
	n.t.Helper()
	if out := n.cli(noun, "status"); strings.Contains(out, "a verification has found") {
		n.t.Errorf("the warning has outlived its cause:\n%s", out)
	}
}

func verifyReleasedObjects(n *node, folder, timeline string) {
	cut := decoded[apitypes.Cut](n, n.cli("backup", "now", "-o", "json"))
	n.api("DELETE", "/v1/topics/old?permanent=true", "")
	n.eventually("the object is released", func() bool { return n.tier().Objects == 0 })
	n.must(os.RemoveAll(filepath.Join(folder, timeline, "data")))
	n.contains(n.fails(1, "backup", "verify", "--at", cut.Time.Format(apitypes.CutTimeLayout)),
		"deleted after the cut", "can be restored, but")
	restored := startNode(n.t, "", func(c *config.Config) {
		c.Restore = config.Restore{
			From:     "file://" + folder,
			Mode:     config.RestoreCopy,
			Timeline: cut.Timeline,
			At:       cut.Time.Format(apitypes.CutTimeLayout),
		}
	})
	restored.contains(restored.fails(1, "check", "tier"), "missing or damaged objects (1)")
	n.cli("backup", "now")
	n.contains(n.fails(1, "backup", "verify", "--at", cut.Time.Format(apitypes.CutTimeLayout)), "says nothing about the newest cut")
	n.cli("backup", "verify")
	n.wantNoFinding("backup")
	n.contains(n.cli("backup", "status"), "the older cut", "can be restored, but")
}

func backUpAndVerify(n *node, folder string) {
	cut := decoded[apitypes.Cut](n, n.cli("backup", "now", "-o", "json"))
	at := cut.Time.Format(apitypes.CutTimeLayout)
	n.contains(n.cli("backup", "list"), cut.Timeline, at)
	n.contains(n.submit("/back-up"), "is in the bucket")
	listing{"/v1/backup", "/storage", []string{"backup", "status"}}.shows(n, true, cut.Timeline, "set backup.key-file")
	n.contains(n.fails(1, "check", "backup"), "not encrypted")
	r := decoded[apitypes.BackupReport](n, n.cli("backup", "verify", "--at", at, "-o", "json"))
	if !r.OK || r.Objects == 0 || r.Cut.Time.After(cut.Time) {
		n.t.Errorf("the cut %+v has the report %+v", cut, r)
	}
	n.contains(n.fails(4, "backup", "verify", "--at", "2001-01-01T00:00:00Z"), "the oldest is from")

	n.must(os.RemoveAll(filepath.Join(folder, cut.Timeline, "base", "0")))
	n.contains(n.fails(1, "backup", "verify"), "/base/0/", "backup now --full")
	n.cli("backup", "now") // the verification has asked for new bases
	n.contains(n.fails(1, "check", "backup"), "a verification has found")
	n.must(os.RemoveAll(filepath.Join(folder, cut.Timeline, "base", "0")))
	n.contains(n.submit("/verify-backup"), "cannot be restored")
	n.cli("backup", "now", "--full")
	n.contains(n.submit("/verify-backup"), "is intact")
	n.wantNoFinding("backup")
	lines := strings.Split(strings.TrimSpace(n.api("POST", "/v1/backup/verify?progress=true", "")), "\n")
	if last := decoded[apitypes.ProgressLine[apitypes.BackupReport]](n, lines[len(lines)-1]); last.Result == nil || !last.Result.OK {
		n.t.Errorf("the response with progress is %q", lines)
	}
}

func restoreAndResume(original *node, folder string) {
	n := startNode(original.t, "", func(c *config.Config) { c.Restore = config.Restore{From: "file://" + folder, Mode: config.RestoreCopy} })
	n.contains(n.cli("consume", "old", "--exit"), "an old record")
	n.wantNoFinding("tier")
	paused := listing{"/v1/backup", "/storage", []string{"backup", "status"}}
	paused.shows(n, true, "polylog backup resume")
	n.contains(n.api("GET", "/metrics", ""), "\npolylog_backup_paused 1\n")
	if _, errs, code := n.tryCLI("FLUSH;\n", "sql"); code == 0 || !strings.Contains(errs, "polylog backup resume") {
		n.t.Errorf("FLUSH in a paused cluster: exit %d\n%s", code, errs)
	}
	n.contains(n.submit("/resume-restored"), "has resumed")
	paused.shows(n, false, "polylog backup resume")
	n.contains(n.fails(5, "backup", "resume"), "not paused")

	timeline := original.tier().Timeline
	n.contains(n.submit("/take-over"), "Nothing was changed")
	n.contains(n.fails(4, "tier", "take-over", "--timeline", "1"), "never used")
	n.contains(n.cli("tier", "take-over", "--timeline", timeline), "now owns timeline "+timeline)
	original.cli("backup", "now")
	original.contains(original.fails(1, "check", "tier"), "another cluster owns timeline "+timeline)
}
