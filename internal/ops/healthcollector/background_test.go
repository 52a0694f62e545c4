package healthcollector

import (
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
)

// watchedBy names the health check of each kind of background work: a package, or a method of Components.
var watchedBy = map[string]string{
	"bridge/connect": "connectors", "bridge/federation": "federation", "bridge/mirror": "mirrors", "bridge/shovel": "shovels",
	"sql/task": "queries", "cluster/backup": "backup", "cluster/membership": "cluster", "replica": "cluster", "store": "disk",
	"store/wal": "disk", "broker/tiers": "tier",

	"Backup": "backup", "Budget": "memory", "Connectors": "connectors", "Federation": "federation", "Jobs": "memory", "Members": "placement",
	"Mirrors": "mirrors", "Operations": "redrives", "SQL": "queries", "Shovels": "shovels", "Store": "disk", "Broker": "ready",
	"Logs": "log", "Shedder": "nodes",
}

// unwatched says why a package or a component needs no check.
var unwatched = map[string]string{
	"bridge/job": "each kind of job has a check", "bridge/link": "each kind of link has a check", "bridge/secret": "a library",
	"ops/tracing": "it moves no messages", "Tracer": "it moves no messages",
	"Logger": "it serves requests", "Audit": "it serves requests", "Calls": "it serves requests", "AMQP": "it serves requests",
	"Searches": "it serves requests", "Diagnostics": "it serves requests",
	"Meter": "it only measures", "Sampler": "it only measures", "Monitor": "it only measures",
}

// backgroundWork matches the declaration of a kind of job, or of something that the server runs until it stops.
var backgroundWork = regexp.MustCompile(`(?m)^(const |\t)KindName += |^func \(\w+ \*[A-Z]\w*\) Run\(ctx context\.Context\)`)

// TestBackgroundWorkReportsToHealth fails for a new bridge, kind of job, service or component until it has a
// collector.
func TestBackgroundWorkReportsToHealth(t *testing.T) {
	kinds := map[string]bool{"broker/tiers": true} // it runs on the shards' timers
	for method := range reflect.TypeFor[ops.Components]().Methods() {
		kinds[method.Name] = true
	}
	internal := os.DirFS("../..")
	err := fs.WalkDir(internal, ".", func(name string, _ fs.DirEntry, err error) error {
		if name == "testkit" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(internal, name)
		if folders := strings.Split(path.Dir(name), "/"); folders[0] == "bridge" {
			kinds[path.Join(folders[:2]...)] = true
		} else if backgroundWork.Match(text) {
			kinds[path.Dir(name)] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for kind := range kinds {
		if unwatched[kind] == "" && collectors[watchedBy[kind]] == nil {
			t.Errorf("%s does not report to health: add a collector, and name it in watchedBy", kind)
		}
	}
	for _, table := range []map[string]string{watchedBy, unwatched} {
		for kind := range table {
			if !kinds[kind] {
				t.Errorf("%s is listed, but was not found", kind)
			}
		}
	}
}
