package plugin

import (
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
)

// Capturer is a Source that writes feeds for captured SQL tables, and can be flushed (ADR 93).
type Capturer interface {
	// DescribeTable returns the columns that the feed of a table would have now, or why it can have no feed. It
	// changes nothing. Only a failure to reach the database is marked with Temporary.
	DescribeTable(ctx context.Context, table string) (*feed.Table, error)
}

// Feed is a feed that a running job waits for. Another Revision of the job needs a new snapshot.
type Feed struct {
	Reader, Revision uint64
	// Table is as in feed.Declaration.
	Table string
}

// FeedTask is the part of a SourceTask that a Capturer needs. No method blocks.
type FeedTask interface {
	// Feeds returns the source's feeds as they are now, ascending by Reader. The result must not be changed. It is cheap
	// enough for each group of records.
	Feeds() []Feed
	// AppendToFeed is like Emit for an encoded feed.Record. reader is that of a feed which Feeds has returned.
	// The time is in milliseconds since 1970.
	AppendToFeed(reader uint64, time int64, value []byte)
	// FlushAsked returns the number of the latest request to flush, or 0. The numbers rise.
	FlushAsked() uint64
	// OnFlush sets a function that is called, on any goroutine, after FlushAsked has risen. It must not block.
	OnFlush(notify func())
	// ReaderFlushed reports whether the reader of a feed has been asked to flush since the last call. The source's next
	// flush must then also find the changes that its log does not show. Other flushes come from joins, and must be cheap.
	ReaderFlushed() bool
	// Flushed completes the requests up to a number. It must follow an Advance, before which the feeds have got all that
	// the database had when FlushAsked returned that number.
	Flushed(number uint64)
}
