//go:build linux

package lifecycle

import (
	"encoding/json"
	"fmt"
	"regexp"
	"time"
)

// restoredCut finds the time to which a node says that it goes back.
var restoredCut = regexp.MustCompile(`msg="restoring from the backup".* cut=(\S+)`)

// restore loses every disk, and restores an older backup through a bucket that fails a fifth of its
// requests. The judge allows the loss of exactly the writes after the time that Polylog reports.
//
// Of the shop's rows, only clicks and stock changes are written after the backup, so its connectors must go on.
// One more sink has written records that the restore loses. It must stop, and then skip none of the new ones.
func restore(w *world) {
	first := w.nodes[0]
	numbers := w.startNumberSink()
	numbers.write(1, 2, 3)
	w.checkpoint()
	first.run("connector pause orders") // even without orders, it would move its slot past the backup
	w.await(func() error {
		active, err := w.database.Query(w.Context(), "shop", "SELECT slot_name FROM pg_replication_slots WHERE active")
		if active != "" {
			return fmt.Errorf("the paused connector still reads the slot %s", active)
		}
		return err
	})
	var cut struct{ Timeline, Time string }
	w.check(json.Unmarshal([]byte(first.run("backup now --format json")), &cut))
	w.startProducers("clicks", "stock")
	numbers.write(4, 5, 6, 7, 8)
	numbers.await("1 2 3 4 5 6 7 8")
	w.awaitWrites(2, "clicks", "stock")
	for _, n := range w.nodes {
		n.kill()
	}
	w.stopClients()

	before := w.bucket.setFlaky(true)
	w.startCluster("", "--restore-from", w.bucket.tierURL(mainSite),
		"--restore-mode=take-over", "--restore-timeline", cut.Timeline, "--restore-at", cut.Time)
	failed := w.bucket.setFlaky(false) - before
	first.awaitReport("backup")
	reported := restoredCut.FindStringSubmatch(first.Log())
	if reported == nil {
		w.Fatal("the log does not say to which time the cluster was restored")
	}
	at, err := time.Parse(time.RFC3339Nano, reported[1])
	w.check(err)
	if asked, _ := time.Parse(time.RFC3339Nano, cut.Time); !at.Equal(asked) {
		w.Fatalf("the cluster was restored to %s instead of %s", reported[1], cut.Time)
	}
	w.Logf("  the bucket failed %d requests; %d writes came after the reported cut", failed, w.ledger.AllowLossAfter(at))
	numbers.write(11, 12, 13, 14, 15, 16, 17)
	first.run("backup resume")
	first.run("connector resume orders")
	first.awaitFailure(numbers.name, "agrees with the partition only below offset 3")
	first.run("connector resume %s --accept-rollback", numbers.name)
	numbers.await("1 2 3 4 5 6 7 8 11 12 13 14 15 16 17")
	numbers.remove()

	// The standby may have writes that its source has lost. The shop gives them up.
	w.standby.awaitReport("mirrors")
	w.standby.kill()
	w.startStandby("")
	w.finishUpgrade()
	w.startClients()
}
