package upgrade

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const standbyArchive = "standby.tar.zst"

// TestStandbysOfEarlierReleases opens each standby twice: it fails over without its source, and it
// follows the source again.
func TestStandbysOfEarlierReleases(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/*/" + standbyArchive)
	if err != nil || len(archives) == 0 {
		t.Fatal("there are no standbys:", err)
	}
	for _, path := range archives {
		release := filepath.Dir(path)
		t.Run(filepath.Base(release)+"/failover", func(t *testing.T) {
			t.Parallel()
			n := unpacked(t, path, time.Second).open("standby")
			n.do("POST /v1/mirrors/main/failover", object{}, nil)
			n.awaitMirrored("failed-over")
			// The source's guest has the key, so it is not copied.
			n.do("POST /v1/access-keys", object{"id": guestKey, "secret": "the secret of the access key", "user": "guest"}, nil)
			for _, era := range eras {
				n.do("PUT /api/permissions/"+era+"-shop/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
			}
			compare(t, filepath.Join(release, "standby.json"), withoutTransient(n.contents()), *rewrite == filepath.Base(release))
			n.continueSubscription("old")
			n.wantPreviousLevel()
			if hasLevel3(release) {
				n.startMirroredJobs()
			}
		})
		t.Run(filepath.Base(release)+"/follow", func(t *testing.T) {
			t.Parallel()
			f := unpacked(t, path, time.Second)
			f.open("standby").follow(f.open("source"))
		})
	}
}

// awaitMirrored waits until all topics of the mirror are in the given state.
func (n *node) awaitMirrored(state string) {
	n.t.Helper()
	n.await("the topics that are not "+state, "[]", func() string {
		var m apitypes.Mirror
		n.do("GET /v1/mirrors/main", nil, &m)
		return fmt.Sprint(slices.DeleteFunc(m.Topics, func(t apitypes.MirrorTopic) bool { return t.State == state }))
	})
}

// follow checks that the standby continues at its positions, and still knows which definitions are
// copies: it protects them, and deletes them when the source does.
func (n *node) follow(source *node) {
	n.t.Helper()
	var copies []string
	for _, era := range eras {
		copies = append(copies, "/api/users/"+era+"-md5", "/api/policies/%2F/"+era+"-retry",
			"/api/exchanges/%2F/"+era+"-sns", "/api/permissions/%2F/"+era+"-sha512")
		source.do("POST /v1/topics/"+era+".zstd/records", "after the upgrade", nil)
	}
	for _, path := range copies {
		if status := n.call("guest:guest", "DELETE", path, nil, nil); status < http.StatusBadRequest || status == http.StatusNotFound {
			n.t.Errorf("DELETE %s at the standby: %d", path, status)
		}
		source.do("DELETE "+path, nil, nil)
	}
	from := []string{"http://" + source.http}
	n.do("PUT /v1/mirrors/main", object{"from": from, "user": "guest", "password": "guest", "intervalMs": 1000, "replace": true}, nil)
	n.do("POST /v1/mirrors/main/resume", object{}, nil)
	for _, path := range copies {
		n.await(path, "404", func() string { return fmt.Sprint(n.call("guest:guest", "GET", path, nil, nil)) })
	}
	for _, era := range eras {
		n.await("the end of the copy", fmt.Sprint(source.offset(era+".zstd", 0, -1)), func() string {
			return fmt.Sprint(n.offset(era+".zstd", 0, -1))
		})
	}
	n.awaitMirrored("following")
	n.wantPreviousLevel()
	source.wantPreviousLevel()
}
