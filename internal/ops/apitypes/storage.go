package apitypes

import "time"

// Tier describes the cluster's object storage, as the answering node sees it.
type Tier struct {
	Enabled  bool   `json:"enabled" yaml:"enabled" doc:"Whether the cluster has a bucket."`
	URL      string `json:"url,omitempty" yaml:"url,omitempty"`
	Timeline string `json:"timeline,omitempty" yaml:"timeline,omitempty" doc:"The prefix of the cluster's new objects."`
	NextURL  string `json:"nextUrl,omitempty" yaml:"nextUrl,omitempty" doc:"A tier.url that is not in effect yet."`
	Node     uint64 `json:"node" yaml:"node" doc:"The answering node."`

	Objects         int64 `json:"objects" yaml:"objects" doc:"The objects that hold retained records, in the whole cluster."`
	Bytes           int64 `json:"bytes" yaml:"bytes"`
	ReleasedObjects int64 `json:"releasedObjects" yaml:"releasedObjects" doc:"The objects that wait to be deleted."`
	WaitingBytes    int64 `json:"waitingBytes" yaml:"waitingBytes" doc:"The records that are not uploaded yet, in the tiered partitions that this node leads."`
	SlowedMs        int64 `json:"slowedMs" yaml:"slowedMs" doc:"For how long this node has made producers wait for its uploads, since it started."`
	CacheBytes      int64 `json:"cacheBytes" yaml:"cacheBytes" doc:"The size of this node's cache on disk."`
	CacheLimitBytes int64 `json:"cacheLimitBytes" yaml:"cacheLimitBytes"`
	TierTraffic     `yaml:",inline"`

	Error            string   `json:"error,omitempty" yaml:"error,omitempty" doc:"Why this node cannot use the bucket."`
	FailingMs        int64    `json:"failingMs,omitempty" yaml:"failingMs,omitempty" doc:"For how long it has been unable to."`
	StoppedTimelines []string `json:"stoppedTimelines,omitempty" yaml:"stoppedTimelines,omitempty" doc:"The timelines in which nothing is deleted until a take-over."`
	Warnings         []string `json:"warnings" yaml:"warnings" doc:"The findings of the health check tier. Their wording may change."`
}

// TierTraffic counts a node's requests for tiered objects since the node started.
type TierTraffic struct {
	Uploads        int64 `json:"uploads" yaml:"uploads"`
	UploadedBytes  int64 `json:"uploadedBytes" yaml:"uploadedBytes"`
	FailedUploads  int64 `json:"failedUploads" yaml:"failedUploads"`
	Reads          int64 `json:"reads" yaml:"reads"`
	ReadBytes      int64 `json:"readBytes" yaml:"readBytes"`
	FailedReads    int64 `json:"failedReads" yaml:"failedReads"`
	DeletedObjects int64 `json:"deletedObjects" yaml:"deletedObjects"`
}

// TieredPartition says where the records of a partition are. A record can be in both places.
type TieredPartition struct {
	End        int64 `json:"end" yaml:"end" doc:"The offset after the last record in the bucket."`
	Bytes      int64 `json:"bytes" yaml:"bytes" doc:"The size of the partition's objects."`
	LocalStart int64 `json:"localStart" yaml:"localStart" doc:"The first offset on the answering node's disk."`
	LocalBytes int64 `json:"localBytes" yaml:"localBytes" doc:"An estimate of the records on that disk."`
}

// VerifyTier asks for a comparison of the cluster's tiered objects with the bucket.
type VerifyTier struct {
	Read bool `json:"read,omitempty" doc:"Also download every object and check its content."`
}

// TierReport is the result of a VerifyTier. Each list holds at most the first 1,000 objects.
type TierReport struct {
	OK           bool           `json:"ok" yaml:"ok" doc:"Whether no object is missing or damaged."`
	Objects      int64          `json:"objects" yaml:"objects"`
	Bytes        int64          `json:"bytes" yaml:"bytes"`
	MissingCount int            `json:"missingCount" yaml:"missingCount"`
	DamagedCount int            `json:"damagedCount" yaml:"damagedCount"`
	UnknownCount int            `json:"unknownCount" yaml:"unknownCount"`
	Missing      []TieredObject `json:"missing" yaml:"missing" doc:"Objects that the bucket lacks."`
	Damaged      []TieredObject `json:"damaged" yaml:"damaged" doc:"Objects with the wrong size or content. Only a request with read checks the content."`
	Unknown      []StoredObject `json:"unknown" yaml:"unknown" doc:"Objects in the cluster's timeline that the cluster does not know, and never deletes."`
}

// StoredObject is an object in the bucket. Key is relative to the bucket's URL.
type StoredObject struct {
	Key   string `json:"key" yaml:"key"`
	Bytes int64  `json:"bytes" yaml:"bytes"`
}

// TieredObject is an object that holds the offsets [First, Last] of a partition.
type TieredObject struct {
	StoredObject `yaml:",inline"`
	Of           string `json:"of" yaml:"of" doc:"The topic or queue, the partition and the vhost, in words."`
	First        int64  `json:"first" yaml:"first"`
	Last         int64  `json:"last" yaml:"last"`
	Remedy       string `json:"remedy,omitempty" yaml:"remedy,omitempty" doc:"How to delete the records up to the object's end, in words."`
}

// TakeOver asks to make the cluster the owner of timelines, so that it deletes objects there.
type TakeOver struct {
	Timeline string `json:"timeline,omitempty" doc:"Take this timeline, even from another cluster. The default is all that have no owner."`
}

// TakenOver is the result of a TakeOver.
type TakenOver struct {
	Timelines []string `json:"timelines" yaml:"timelines"`
}

// Backup describes the continuous backup, as the answering node sees it.
type Backup struct {
	Enabled  bool      `json:"enabled" yaml:"enabled" doc:"Whether the cluster has a bucket."`
	Timeline string    `json:"timeline,omitempty" yaml:"timeline,omitempty"`
	Cuts     int       `json:"cuts" yaml:"cuts" doc:"The number of moments to which the cluster can be restored."`
	Oldest   time.Time `json:"oldest,omitzero" yaml:"oldest,omitempty"`
	Newest   time.Time `json:"newest,omitzero" yaml:"newest,omitempty"`

	BaseBytes     int64 `json:"baseBytes" yaml:"baseBytes" doc:"The snapshots that a restore of the newest cut downloads."`
	LogBytes      int64 `json:"logBytes" yaml:"logBytes" doc:"The log that it downloads and replays."`
	UploadedBytes int64 `json:"uploadedBytes" yaml:"uploadedBytes" doc:"By this node, since it started."`

	BehindMs   int64    `json:"behindMs" yaml:"behindMs" doc:"For how long this node has had a change that is in no cut."`
	Overdue    bool     `json:"overdue" yaml:"overdue" doc:"Whether that is more than five times backup.interval."`
	Encrypted  bool     `json:"encrypted" yaml:"encrypted" doc:"Whether this node has backup.key-file."`
	Key        string   `json:"key,omitempty" yaml:"key,omitempty" doc:"The fingerprint of that key."`
	Paused     bool     `json:"paused" yaml:"paused" doc:"Set from a restore until the cluster is resumed."`
	Foreign    bool     `json:"foreign,omitempty" yaml:"foreign,omitempty" doc:"Set if this cluster started empty on a bucket that holds another cluster's backup."`
	Inspecting bool     `json:"inspecting,omitempty" yaml:"inspecting,omitempty" doc:"Set for a copy that was restored in the mode inspect, and cannot be resumed."`
	Error      string   `json:"error,omitempty" yaml:"error,omitempty" doc:"This node's present failures."`
	Warnings   []string `json:"warnings" yaml:"warnings" doc:"The findings of the health check backup. Their wording may change."`
}

// Cut is a moment to which a cluster can be restored.
type Cut struct {
	Timeline string    `json:"timeline" yaml:"timeline"`
	Sequence uint64    `json:"sequence" yaml:"sequence"`
	Time     time.Time `json:"time" yaml:"time"`
	Key      string    `json:"key,omitempty" yaml:"key,omitempty" doc:"Only in the list of cuts: the fingerprint of the backup key that a restore needs, or none. It is absent if the cut's manifest cannot be read."`
}

// CutTimeLayout formats a Cut.Time in UTC so that the setting restore.at selects that cut.
const CutTimeLayout = "2006-01-02T15:04:05.000Z07:00"

// NewCut asks for a cut that holds everything acknowledged so far.
type NewCut struct {
	Full bool `json:"full,omitempty" doc:"Upload all untiered data again, which replaces missing or damaged objects."`
}

// VerifyBackup asks for a check of the objects that a restore would download.
type VerifyBackup struct {
	At time.Time `json:"at,omitzero" doc:"Check the newest cut at or before this time. The default is the newest of all."`
}

// BackupReport is the result of a VerifyBackup.
type BackupReport struct {
	OK       bool     `json:"ok" yaml:"ok" doc:"Whether no object is missing or damaged."`
	Cut      Cut      `json:"cut" yaml:"cut"`
	Objects  int      `json:"objects" yaml:"objects"`
	Bytes    int64    `json:"bytes" yaml:"bytes"`
	Problems []string `json:"problems" yaml:"problems" doc:"The first 1,000 missing or damaged objects."`
	Newest   bool     `json:"newest" yaml:"newest" doc:"Whether the cut is the newest, or the newest shares one of its problems."`
	// Restorable is also set if OK is.
	Restorable bool `json:"restorable" yaml:"restorable" doc:"Whether a restore succeeds. If there are problems nevertheless, it lacks the records of those tiered objects."`
}

// CutDamage says what the problems of a cut mean for a restore. It follows the name of the cut.
func CutDamage(restorable bool) string {
	if restorable {
		return "can be restored, but some of its tiered records are lost"
	}
	return "cannot be restored"
}

// Progress says how far a long request is.
type Progress struct {
	// Bytes is how much has been transferred. TotalBytes is 0 if the total is unknown.
	Bytes      int64 `json:"bytes"`
	TotalBytes int64 `json:"totalBytes,omitempty"`
	// Problem is a failure after which the server keeps trying, or the reason why it waits.
	Problem string `json:"problem,omitempty"`
}

// ProgressLine is one line of the response to a request with ?progress=true. One field is set:
// Progress in every line but the last, and Result or Error in the last.
type ProgressLine[R any] struct {
	Progress *Progress `json:"progress,omitempty"`
	Result   *R        `json:"result,omitempty"`
	Error    string    `json:"error,omitempty"`
}

// MaxReported bounds each list in the report of a verification or a recovery.
const MaxReported = 1000

// FirstReported shortens a list of a report to MaxReported entries.
func FirstReported[T any](all []T) []T { return all[:min(len(all), MaxReported)] }
