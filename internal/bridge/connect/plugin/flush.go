package plugin

// FlushingTask is the SinkTask of a class with Flushes. A flush cannot trust the task's positions alone, because either side
// may have been restored since the sink last wrote.
type FlushingTask interface {
	// ConfirmPositions calls check if a flush has been requested since its last success, and returns its error. check must fail
	// unless the outside system has what the sink has passed to Advance. The flush waits for that, and Poll does not
	// wait meanwhile.
	ConfirmPositions(check func() error) error
}
