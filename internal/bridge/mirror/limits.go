package mirror

import "time"

// Limits of mirrors.
const (
	// DefaultInterval is the pause between the controller's rounds, and MinInterval the shortest.
	DefaultInterval = 5 * time.Second
	MinInterval     = 100 * time.Millisecond
	// QuietTime is how long a source's topic must not grow before its promoted copy opens.
	QuietTime = 5 * time.Second
	// MaxTopics and MaxRules bound what one mirror copies, so that its report fits into a commit.
	MaxTopics = 10_000
	MaxRules  = 20_000

	// refreshRounds is the number of intervals between two copies of settings, ACLs and schemas. Unchanged offsets
	// are copied as often, so that they do not expire here.
	refreshRounds = 6
	// hurriedInterval is the longest pause between rounds while something waits for the next one.
	hurriedInterval = 500 * time.Millisecond
	// The controller compares the local ends with the source's after firstCheckDelay, and then
	// after twice as long each time, up to maxCheckDelay.
	firstCheckDelay = 20 * time.Millisecond
	maxCheckDelay   = time.Second
	// changesAtOnce bounds the commands that the controller has in flight.
	changesAtOnce = 64
	// maxListed bounds the skipped topics and the moved groups that a report names.
	maxListed = 100
	// maxListedName bounds each of those names, in bytes.
	maxListedName = 256

	// A fetch asks for minFetchBytes at first. The size doubles while responses are full, since a
	// partition moves at most one response in each round trip.
	minFetchBytes = 128 << 10
	maxFetchBytes = 16 << 20
	// compareBytes is the size of the fetches with which the controller reads last records.
	compareBytes = 1 << 20
	// responsesInFlight bounds the responses of one leader that are being fetched or written.
	responsesInFlight = 2
	// fetchPause is the time between fetches that have found the copy complete. Larger responses
	// cost both sides less.
	fetchPause = 25 * time.Millisecond
	// A retry waits for firstRetryDelay, then twice as long each time, up to maxRetryDelay.
	firstRetryDelay = 100 * time.Millisecond
	maxRetryDelay   = 5 * time.Second
	// shownFailures is the number of failures in a row from which the error is shown. Fewer are
	// normal when a leader changes.
	shownFailures = 3
	// missingTime is how long the source must deny that a topic exists. A broker that has just
	// started may not know it yet.
	missingTime = 3 * time.Second
	// witnessTime is how recently a stream must have been fetched for its absence to count as a deletion.
	witnessTime = 30 * time.Second

	// An unknown schema id is looked up at most once in missingSchemaPause, for missingSchemaTime.
	missingSchemaPause = time.Second
	missingSchemaTime  = 10 * time.Second
)
