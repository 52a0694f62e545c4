//go:build linux

package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// slowConsumer has a consumer own six partitions and commit in one. Every front end must give the lag that
// follows from what was produced and committed, and then the records that a trim takes from the group.
func slowConsumer(w *world) {
	const partitions, each, consumed = 6, 20, 5
	name, n := w.temporaryName(), w.victim()
	n.run("topic create %s --partitions %d", name, partitions)
	client, err := w.kafka(w.nodes, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name),
		kgo.DisableAutoCommit(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.check(err)
	defer client.Close()
	var records []*kgo.Record
	for i := range int32(partitions * each) {
		records = append(records, &kgo.Record{Topic: name, Partition: i % partitions})
	}
	w.check(client.ProduceSync(w.Context(), records...).FirstErr())
	commit := func(offset int64) {
		w.await(func() error {
			ctx, cancel := context.WithTimeout(w.Context(), requestTime)
			defer cancel()
			return client.CommitRecords(ctx, &kgo.Record{Topic: name, Offset: offset - 1, LeaderEpoch: -1})
		})
	}
	w.awaitFigures(name, figures{Lag: partitions * each})
	for range 2 { // if the coordinator changes after a commit, only the next one starts the count of missed records
		commit(consumed)
		w.awaitFigures(name, figures{Lag: partitions*each - consumed})
	}

	n.run("topic trim %s --before end", name)
	w.awaitFigures(name, figures{Missed: partitions*each - consumed})
	commit(each)
	w.awaitFigures(name, figures{Missed: partitions*each - consumed})
	n.awaitReport("losses")

	client.Close()
	n.run("group delete %s", name)
	n.run("topic delete %s", name)
}

// figures are a group's numbers, as one front end gives them.
type figures struct{ Lag, Missed int64 }

// awaitFigures waits until the command line, the API and the console of every node give the wanted figures,
// and so do the metrics of all nodes together.
func (w *world) awaitFigures(group string, want figures) {
	w.Helper()
	w.await(func() (err error) {
		found := map[string]figures{}
		var exported figures
		for _, n := range w.nodes {
			var api, described figures
			var page, metrics []byte
			out, failed := n.try("group describe " + group + " -o json")
			if err := errors.Join(failed, json.Unmarshal([]byte(out), &described), n.get("/v1/groups/"+group, &api),
				n.get("/group?name="+group, &page), n.get("/metrics/per-object", &metrics)); err != nil {
				return err
			}
			found["the command line at "+n.String()], found["the API at "+n.String()] = described, api
			found["the console at "+n.String()] = figures{
				sumMatches(page, `data-l="records">([\d,]+)<`),
				sumMatches(page, `data-l="missed">([\d,]+)<`),
			}
			exported.Lag += sumMatches(metrics, `polylog_group_lag_records\{group="`+group+`".*\} (\d+)`)
			exported.Missed += sumMatches(metrics, `polylog_group_missed_records\{group="`+group+`".*\} (\d+)`)
		}
		found["the metrics"] = exported
		for source, got := range found {
			if got != want {
				err = errors.Join(err, fmt.Errorf("%s: %+v, not %+v", source, got, want))
			}
		}
		return err
	})
}

// sumMatches adds up the numbers that a pattern's first group matches.
func sumMatches(text []byte, pattern string) (sum int64) {
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		n, _ := strconv.ParseInt(strings.ReplaceAll(string(match[1]), ",", ""), 10, 64) // the pattern admits only digits
		sum += n
	}
	return sum
}
