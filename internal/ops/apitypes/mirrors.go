package apitypes

import (
	"fmt"
	"time"
)

// NewMirror defines a mirror.
type NewMirror struct {
	From      []string        `json:"from" required:"true" doc:"The source's bootstrap servers as host:port, or the HTTP URLs of another Polylog."`
	TLS       *MirrorTLS      `json:"tls,omitempty" doc:"Connect with TLS. An empty object trusts the system's certificate authorities."`
	Mechanism string          `json:"mechanism,omitempty" doc:"PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM. With a user, the default is PLAIN."`
	User      string          `json:"user,omitempty" doc:"For AWS_MSK_IAM, the id of an access key. Without one, the node's role is used if the server allows that."`
	Password  string          `json:"password,omitempty" doc:"For OAUTHBEARER the token, and for AWS_MSK_IAM the secret key, or SECRET:TOKEN with a session token. It is never returned."`
	Registry  *MirrorRegistry `json:"registry,omitempty" doc:"The schema registry to copy."`
	MirrorSettings
	Replace bool `json:"replace,omitempty" doc:"Replace the definition of an existing mirror, which keeps its topics."`
	DryRun  bool `json:"dryRun,omitempty" doc:"Check the source and return the plan, but change nothing."`
}

// MirrorSettings says what a mirror copies.
type MirrorSettings struct {
	Topics         string `json:"topics,omitempty" yaml:"topics" doc:"A regular expression for whole names. The default is all topics."`
	Groups         string `json:"groups,omitempty" yaml:"groups" doc:"A regular expression for the groups whose offsets are copied. The default is none."`
	FillGroups     bool   `json:"fillGroups,omitempty" yaml:"fillGroups,omitempty" doc:"Whether a group that is in use here gets the offsets of the partitions in which it has none."`
	ACLs           bool   `json:"acls,omitempty" yaml:"acls,omitempty" doc:"Whether the source's ACLs are copied. It needs aclUsers."`
	ACLUsers       string `json:"aclUsers,omitempty" yaml:"aclUsers,omitempty" doc:"A regular expression for the users to whom copied ACLs may grant rights."`
	RetentionMs    int64  `json:"retentionMs,omitempty" yaml:"retentionMs,omitempty" doc:"The retention of the copies, or -1 for no limit. By default their log start follows the source's."`
	BytesPerSecond int64  `json:"bytesPerSecond,omitempty" yaml:"bytesPerSecond,omitempty" doc:"The most that each node fetches."`
	IntervalMs     int64  `json:"intervalMs,omitempty" yaml:"intervalMs,omitempty" doc:"How often topics are listed and offsets are copied. The default is 5000."`
}

// MirrorTLS holds certificates as PEM text.
type MirrorTLS struct {
	CA   string `json:"ca,omitempty" doc:"The certificate authorities to trust."`
	Cert string `json:"cert,omitempty" doc:"The client certificate."`
	Key  string `json:"key,omitempty" doc:"Its private key. It is never returned."`
}

// MirrorRegistry is the schema registry of a mirror's source.
type MirrorRegistry struct {
	URL      string     `json:"url" required:"true"`
	TLS      *MirrorTLS `json:"tls,omitempty"`
	User     string     `json:"user,omitempty"`
	Password string     `json:"password,omitempty" doc:"It is never returned."`
}

// MirrorPlan is what a new mirror copies at first.
type MirrorPlan struct {
	Topics   []PlannedTopic `json:"topics" yaml:"topics"`
	Skipped  []SkippedTopic `json:"skipped,omitempty" yaml:"skipped,omitempty"`
	Groups   int            `json:"groups" yaml:"groups"`
	ACLs     int            `json:"acls" yaml:"acls"`
	HeldBack []string       `json:"heldBackUsers,omitempty" yaml:"heldBackUsers,omitempty" doc:"Up to 100 users, or *, whose grants are held back by aclUsers."`
	Subjects int            `json:"subjects" yaml:"subjects"`
	Warnings []string       `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"For replace: what happens to the ACLs that were copied."`
}

// PlannedTopic is a topic that a mirror creates.
type PlannedTopic struct {
	Name       string `json:"name" yaml:"name"`
	Partitions int    `json:"partitions" yaml:"partitions"`
	Records    int64  `json:"records" yaml:"records" doc:"The number of offsets between the log starts and the ends."`
}

// SkippedTopic is a topic or another object of the source that a mirror should copy and does not.
type SkippedTopic struct {
	Topic  string `json:"topic" yaml:"topic"`
	Reason string `json:"reason" yaml:"reason"`
}

// The states of a mirror.
const (
	MirrorRunning  = "running"
	MirrorPaused   = "paused"
	MirrorFailed   = "failed"
	MirrorFinished = "finished"
)

// The states of a mirror's topic.
const (
	TopicFirstCopy  = "first-copy"
	TopicFollowing  = "following"
	TopicStopped    = "stopped"
	TopicPromoting  = "promoting"
	TopicOpening    = "opening"
	TopicPromoted   = "promoted"
	TopicFailedOver = "failed-over"
	TopicDiverged   = "diverged"
)

// Mirror is the definition and the status of a mirror, without its secrets.
type Mirror struct {
	Name     string         `json:"name" yaml:"name"`
	State    string         `json:"state" yaml:"state" doc:"running, paused, failed, or finished once a switch has opened all topics."`
	From     []string       `json:"from" yaml:"from"`
	TLS      bool           `json:"tls" yaml:"tls"`
	User     string         `json:"user,omitempty" yaml:"user,omitempty"`
	Registry string         `json:"registry,omitempty" yaml:"registry,omitempty"`
	Settings MirrorSettings `json:"settings" yaml:"settings"`

	LagRecords int64        `json:"lagRecords" yaml:"lagRecords" doc:"The sum over the topics."`
	LagMs      int64        `json:"lagMs" yaml:"lagMs" doc:"The largest of the topics."`
	Groups     int          `json:"groups" yaml:"groups" doc:"The groups that have offsets in the copied topics."`
	OffsetsAt  *time.Time   `json:"offsetsAt,omitempty" yaml:"offsetsAt,omitempty" doc:"When the offsets that were last copied were read at the source."`
	Moved      []string     `json:"movedGroups,omitempty" yaml:"movedGroups,omitempty" doc:"Up to 100 groups that have been used here, and are no longer copied."`
	HeldBack   []string     `json:"heldBackUsers,omitempty" yaml:"heldBackUsers,omitempty" doc:"Up to 100 users, or *, whose grants are held back by aclUsers."`
	Items      *MirrorItems `json:"items,omitempty" yaml:"items,omitempty" doc:"The Redis strings and DynamoDB items of another Polylog."`

	MemoryBytes  int64    `json:"memoryBytes" yaml:"memoryBytes" doc:"The memory of the mirror's tasks, on all nodes."`
	MissingNodes []uint64 `json:"missingNodes,omitempty" yaml:"missingNodes,omitempty" doc:"The nodes that did not answer, and that memoryBytes leaves out."`

	Problems []string       `json:"problems,omitempty" yaml:"problems,omitempty" doc:"Why the mirror has failed, or the errors that it is retrying."`
	Skipped  []SkippedTopic `json:"skipped,omitempty" yaml:"skipped,omitempty" doc:"What is not copied: up to 100 topics, up to 100 definitions, and the schemas."`
	Topics   []MirrorTopic  `json:"topics" yaml:"topics"`

	Switched bool        `json:"switched,omitempty" yaml:"switched,omitempty" doc:"Whether a switch of the whole mirror has opened all topics, also if the mirror is paused."`
	Jobs     []MirrorJob `json:"jobs,omitempty" yaml:"jobs,omitempty" doc:"The source's SQL definitions and connectors, which are inactive until start-jobs."`
}

// MirrorItems is the status of the Redis strings and DynamoDB items of a mirror.
type MirrorItems struct {
	At      *time.Time `json:"at,omitempty" yaml:"at,omitempty" doc:"When the items of the last complete copy were read at the source."`
	Copied  int64      `json:"copied" yaml:"copied"`
	Refused int64      `json:"refused,omitempty" yaml:"refused,omitempty" doc:"The source's items that are not copied, because an item of the same key exists here."`
	HeldBy  string     `json:"heldBy,omitempty" yaml:"heldBy,omitempty" doc:"A topic that is not following, and that newer items wait for."`
}

// String returns the status in words.
func (i *MirrorItems) String() string {
	text := "none copied yet"
	if i.At != nil {
		text = fmt.Sprintf("%d copied, as of %s", i.Copied, i.At.Format(time.RFC3339))
	}
	if i.Refused > 0 {
		text += fmt.Sprintf("; %d not copied, because their keys exist here", i.Refused)
	}
	if i.HeldBy != "" {
		text += fmt.Sprintf("; newer ones wait until %q is following", i.HeldBy)
	}
	return text
}

// Problem returns the first thing that needs an operator's attention, or "".
func (m *Mirror) Problem() string {
	if len(m.Problems) > 0 {
		return m.Problems[0]
	}
	for i := range m.Topics {
		if t := &m.Topics[i]; t.State == TopicStopped || t.LateRecords > 0 {
			return t.Name + ": " + t.Remark()
		}
	}
	if m.Switched && len(m.Jobs) > 0 {
		return "the source's SQL and connectors have not been started"
	}
	if len(m.Skipped) > 0 {
		return m.Skipped[0].Topic + " is not copied: " + m.Skipped[0].Reason
	}
	return ""
}

// MirrorTopic is the status of one topic of a mirror.
type MirrorTopic struct {
	Name       string `json:"name" yaml:"name"`
	Vhost      string `json:"vhost" yaml:"vhost"`
	Partitions int    `json:"partitions" yaml:"partitions"`
	State      string `json:"state" yaml:"state" doc:"first-copy, following, stopped, promoting, opening, promoted or failed-over; or paused or failed, like its mirror; diverged in the result of that action. Offsets are not copied in the states first-copy and stopped."`
	Reason     string `json:"reason,omitempty" yaml:"reason,omitempty" doc:"Why the topic has stopped, what its promotion waits for, why it holds back the offsets, or how a rollback has left it different from its source."`
	SavedAs    string `json:"savedAs,omitempty" yaml:"savedAs,omitempty" doc:"In the result of diverged: the topic that gets the records."`

	LagRecords       int64 `json:"lagRecords" yaml:"lagRecords" doc:"The offsets that the copy lacked when the source was last read."`
	LagMs            int64 `json:"lagMs" yaml:"lagMs" doc:"How far the copy is behind. It grows while the source cannot be read."`
	LateRecords      int64 `json:"lateRecords,omitempty" yaml:"lateRecords,omitempty" doc:"The offsets that the source has beyond the point at which the topic opened."`
	MissedTombstones bool  `json:"missedTombstones,omitempty" yaml:"missedTombstones,omitempty" doc:"Whether a compacted topic has lagged by more than its delete.retention.ms."`
	Unverified       bool  `json:"unverified,omitempty" yaml:"unverified,omitempty" doc:"Whether the copy has continued after an interruption without a last record to compare, so that a restore of the source may have gone unnoticed."`
	Unselected       bool  `json:"unselected,omitempty" yaml:"unselected,omitempty" doc:"Whether the topic is still copied, although the mirror's pattern no longer matches it."`
	UnknownSettings  bool  `json:"unknownSettings,omitempty" yaml:"unknownSettings,omitempty" doc:"Whether the source has withheld the topic's settings, so that the copy has this cluster's defaults and no retention."`
}

// Open reports whether clients may write to the topic.
func (t *MirrorTopic) Open() bool { return t.State == TopicPromoted || t.State == TopicFailedOver }

// Remark returns what an operator should know about the topic, or "".
func (t *MirrorTopic) Remark() string {
	switch {
	case t.Reason != "":
		return t.Reason
	case t.SavedAs != "":
		return "into " + t.SavedAs
	case t.LateRecords > 0:
		return "the source has records that were not copied; 'polylog mirror diverged' saves them"
	case t.MissedTombstones:
		return "it has lagged by more than delete.retention.ms, and may have missed tombstones"
	case t.Unverified:
		return "after an interruption its last record could not be compared, so a restore of the source may have gone unnoticed"
	case t.Unselected:
		return "--topics no longer matches it, but it is copied until it is opened or deleted here"
	case t.State == TopicFirstCopy:
		return "offsets are copied once it has caught up"
	case t.UnknownSettings && !t.Open():
		return "its retention, cleanup.policy and other settings are not copied, because the source refuses DescribeConfigs"
	}
	return ""
}

// MirrorAction holds the arguments of an action on a mirror.
type MirrorAction struct {
	Topics         []string `json:"topics,omitempty" doc:"The names of the topics. The default is all. Not for pause and delete."`
	AcceptGaps     bool     `json:"acceptGaps,omitempty" doc:"For resume: go on without the records that the source has removed."`
	AcceptRollback bool     `json:"acceptRollback,omitempty" doc:"For resume: copy the older definitions and state of a source that has gone back."`
	Cancel         bool     `json:"cancel,omitempty" doc:"For promote: cancel a promotion that has not opened its topic."`
	DeleteTopics   bool     `json:"deleteTopics,omitempty" doc:"For delete: also delete the topics and items that have not opened."`
	DryRun         bool     `json:"dryRun,omitempty" doc:"Check the request and return the topics, but change nothing."`
}

// MirrorChange is the result of an action on a mirror.
type MirrorChange struct {
	Topics     []MirrorTopic `json:"topics" yaml:"topics" doc:"The topics that the action concerns, as they were before it."`
	Unverified []string      `json:"unverified,omitempty" yaml:"unverified,omitempty" doc:"For diverged: the topics that could not be compared with the source's. If that was restored, it may have other records below the switch, which are not saved."`
	Warnings   []string      `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"For promote and failover: up to 100 topics that open without records, or may lose some when they open, and the jobs that must be started. For delete: the jobs that are discarded."`
	Rollback   []string      `json:"rollback,omitempty" yaml:"rollback,omitempty" doc:"For a dry run of resume with acceptRollback: what that would change here, in words. It names at most 100 objects of each kind."`
}
