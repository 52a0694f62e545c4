package exec

// Env connects a task to its inputs and outputs.
type Env interface {
	// Full reports whether the task should stop producing output for now.
	Full() bool
	// Report receives an entry for the processing log.
	Report(p Problem)
}
