package mirror

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// report is what the controller commits as its position, as JSON. Times are ms since the Unix epoch.
type report struct {
	Topics map[record.TopicID]*topicReport `json:"topics,omitempty"`
	// Problems holds the error of each activity that has failed on its last attempt.
	Problems map[activity]string `json:"problems,omitempty"`
	// Skipped holds some of the selected topics that could not be created.
	Skipped []Skipped `json:"skipped,omitempty"`
	// LeftOut holds some of the definitions that were not copied, and Subjects counts the source's.
	LeftOut  []Skipped `json:"left_out,omitempty"`
	Subjects int       `json:"subjects,omitempty"`
	// Uncopied is as of the last copy of the definitions.
	Uncopied source.Uncopied `json:"uncopied,omitzero"`
	// History is that of the last source.Summary. Nothing newer has been applied, except for records.
	History  []byte   `json:"history,omitempty"`
	Rollback Rollback `json:"rollback,omitzero"`
	// OffsetsAt is when the last copied offsets were read. Groups counts the groups that had any, and
	// Moved names some of those that are no longer copied because they have been used here.
	OffsetsAt int64      `json:"offsets_at,omitempty"`
	Groups    int        `json:"groups,omitempty"`
	Moved     []string   `json:"moved,omitempty"`
	Items     ItemStatus `json:"items,omitzero"`
	// HeldBack names some of the source's users whose grants are not copied.
	HeldBack []string `json:"held_back,omitempty"`
	// Discovered is set once a round has created or skipped all selected topics.
	Discovered bool `json:"discovered,omitempty"`
	// Finished is set once a switch has opened all topics.
	Finished bool `json:"finished,omitempty"`
}

// topicReport is the state of one topic's copy.
type topicReport struct {
	// The copy has all that the source had at CompleteAt, and got there DelayMs later.
	CompleteAt int64 `json:"c,omitempty"`
	DelayMs    int64 `json:"d,omitempty"`
	// Lag is the number of offsets that the copy lacks.
	Lag int64 `json:"l,omitempty"`
	// Late is the number of offsets that the source has beyond the switch, and that are not saved.
	Late    int64    `json:"x,omitempty"`
	Waiting obstacle `json:"w,omitempty"`
	// Missing is the number of offsets that the copy has removed, and that the source has again after a rollback.
	Missing int64 `json:"m,omitempty"`
}

// ItemStatus is the state of the copy of a Polylog's Redis strings and DynamoDB items.
type ItemStatus struct {
	// At is when the items of the last complete copy were read, or 0.
	At int64 `json:"at,omitempty"`
	// Refused counts the source's items that are not Copied, because their keys are taken here.
	Copied  int64 `json:"copied,omitempty"`
	Refused int64 `json:"refused,omitempty"`
	// HeldBy names a topic that newer items wait for, or is "".
	HeldBy string `json:"held_by,omitempty"`
}

// Skipped is an object of the source that the mirror should copy and does not.
type Skipped = source.Skipped

// activity is a part of the controller's work.
type activity string

const (
	listing   activity = "topics"
	measuring activity = "ends"
	reading   activity = "groups"
	applying  activity = "offsets"
	defining  activity = "settings"
	growing   activity = "partitions"
	checking  activity = "local"
	switching activity = "switch"
	rules     activity = "acls"
	importing activity = "schemas"
	verifying activity = "history"
	trimming  activity = "log starts"
	deleting  activity = "deletions"
	counting  activity = "missing"

	readingItems  activity = "source items"
	applyingItems activity = "items"
)

// decodeReport returns an empty report for a controller that has committed none.
func decodeReport(position []byte) *report {
	r := &report{Topics: map[record.TopicID]*topicReport{}, Problems: map[activity]string{}}
	_ = json.Unmarshal(position, r)
	return r
}

func (r *report) topic(id record.TopicID) *topicReport {
	if r.Topics[id] == nil {
		r.Topics[id] = new(topicReport)
	}
	return r.Topics[id]
}

// outcome records how an activity has ended.
func (r *report) outcome(a activity, err error) {
	delete(r.Problems, a)
	if err != nil {
		r.Problems[a] = summarize(err)
	}
}

// summarize shortens an error with a heading and a line for each failure to the first failure. The others often
// repeat its advice.
func summarize(err error) string {
	const shown = 2
	lines := strings.Split(err.Error(), "\n")
	if more := len(lines) - shown; more > 0 {
		lines = append(lines[:shown], fmt.Sprintf("and %d more", more))
	}
	return jobstate.ShortError(strings.Join(lines, "; "))
}

// problems returns the errors in a stable order.
func (r *report) problems() []string { return slices.Compact(slices.Sorted(maps.Values(r.Problems))) }

func (r *report) definitionsProblem() string {
	return cmp.Or(r.Problems[rules], r.Problems[defining], r.Problems[importing])
}
