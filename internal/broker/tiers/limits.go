package tiers

import "time"

const (
	// defaultObjectBytes is the size of a full object.
	defaultObjectBytes = 32 << 20
	// smallObjectShare divides the size of a full object to give the least that is worth an upload.
	smallObjectShare = 32
	// queueBacklogObjects is the backlog, in full objects, above which a queue is uploaded.
	queueBacklogObjects = 32

	// maxUploads bounds a node's concurrent uploads. Each holds an object in memory, so the node
	// runs one for each uploadMemory bytes of its memory limit, and at least one.
	maxUploads   = 4
	uploadMemory = 256 << 20

	// Above evictPercent of disk usage, tiered records are evicted. That is the steady state of a
	// busy node. Above shortPercent eviction has not been enough, and small objects are uploaded.
	evictPercent = 70
	shortPercent = 80
	// clockSkew is how far ahead of this node's clock a record's time may be and still count as its age.
	clockSkew = time.Minute
	// freeingTime is how long a checkpoint and the next look at the disk take to show an eviction.
	// Evicting again before that would remove the same excess twice.
	freeingTime = 5 * time.Second

	// Above shortPercent, writes are limited so that the disk's room lasts roomTime, but never to less
	// than minWriteRate bytes per second. They may save up burstTime at that rate, and one burst delays
	// the next by at most maxProducerWait. The limit ends when nothing was tiered for progressTimeout.
	roomTime        = 2 * time.Second
	minWriteRate    = 1 << 20
	burstTime       = 100 * time.Millisecond
	maxProducerWait = 10 * time.Second
	progressTimeout = 30 * time.Second

	// roundInterval is the time between two looks at a shard's partitions.
	roundInterval = time.Second
	// usageAge is how long the answer of a remote shard counts as its usage.
	usageAge = 5 * time.Second
	// smallObjectWait is how long records wait for a full object before a small one is uploaded.
	smallObjectWait = 24 * time.Hour
	// retentionWait is the least time between the uploads that local.retention.* forces.
	retentionWait = 10 * time.Second

	// checkInterval is the time between two reads of the marker while the bucket works.
	checkInterval = time.Minute
	// The marker is also read when calls have had no success for probeAfter. The bucket is silent if
	// that read has no answer within probeTicks rounds.
	probeAfter = 2 * time.Second
	probeTicks = 3
	// The pause after a failure doubles from firstRetryPause to lastRetryPause.
	firstRetryPause = time.Second
	lastRetryPause  = 30 * time.Second
	// unreachableAfter is how long the bucket must fail before the node gives up its leaderships.
	unreachableAfter = 30 * time.Second
	// changeRetryPause is the time between two attempts at a step of a change of the URL.
	changeRetryPause = 10 * time.Second
	// changeTimeout is how long a change of the URL waits for all nodes before it starts over.
	changeTimeout = 10 * time.Minute

	// The timeouts of a small request, an upload and a listing.
	requestTimeout = 30 * time.Second
	putTimeout     = 5 * time.Minute
	listTimeout    = 30 * time.Minute

	// deleteInterval is the time between two rounds of deleting.
	deleteInterval = time.Minute
	// deleteDelay is how long a released object stays, for lagging readers and late uploads.
	deleteDelay = time.Hour
)
