//go:build linux

package lifecycle

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// deleteAndRestore deletes a topic under its producer and its queries, and a queue with a backlog.
func deleteAndRestore(w *world) {
	w.workers.stop()
	w.awaitWrites(8, "notices")
	// A notice that is published meanwhile would rightly not reach the queue, which has no subscription then.
	w.producers.stop()
	w.startProducers(slices.DeleteFunc(allSources(), func(source string) bool { return source == "notices" })...)
	w.awaitWrites(2, "payments")

	n := w.victim()
	n.run("topic delete payments")
	n.run("queue delete packing")
	w.startWorkers()
	for _, sink := range []string{"payments_by_order", "takings"} {
		w.await(func() error {
			query, err := w.queryOf(sink)
			if err == nil && query.State != "ERROR" {
				err = fmt.Errorf("the query that writes %s is %s although its source is deleted", sink, query.State)
			}
			return err
		})
	}
	w.await(func() error {
		var mirror struct{ Topics []apitypes.MirrorTopic }
		err := w.standby.get("/v1/mirrors/main", &mirror)
		stopped := slices.DeleteFunc(mirror.Topics, func(t apitypes.MirrorTopic) bool { return t.State != apitypes.TopicStopped })
		if err == nil && len(stopped) != 2 {
			err = fmt.Errorf("the mirror has stopped %+v, not the topic and the queue", stopped)
		}
		return err
	})

	n.run("trash restore payments --resume")
	n.run("trash restore packing")
	w.standby.run("mirror resume main")
	w.startProducers("notices")
}
