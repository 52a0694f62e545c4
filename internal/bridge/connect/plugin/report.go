package plugin

import (
	"context"
)

// Reporter is a Sink that writes the outside system's responses to topics.
type Reporter interface {
	// ReportTopics returns those topics by the settings that name them.
	ReportTopics() map[string]string
}

// ReportingTask is the SinkTask of a Reporter.
type ReportingTask interface {
	// WriteReport copies a record for one of the ReportTopics, which it creates if it is missing. Keys, values
	// and headers must be strings, bytes or null. The record is committed with the next Advance or Reject.
	WriteReport(ctx context.Context, r *Record) error
}
