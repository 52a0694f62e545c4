package job

// Limits of definitions and commits.
const (
	// MaxJobs bounds the jobs of a cluster.
	MaxJobs = 4096
	// MaxTasks bounds the tasks of one job.
	MaxTasks = 16_384
	// MaxNameLen bounds the name and the kind of a job, in bytes.
	MaxNameLen = 512
	// MaxDefinitionBytes bounds the encoded definition of a job, with its spec and tasks.
	MaxDefinitionBytes = 4 << 20
	// MaxPositionBytes bounds the position that a task commits.
	MaxPositionBytes = 1 << 20
	// MaxCounters bounds the counters of a task.
	MaxCounters = 32
	// MaxErrorLen bounds the text of a job's failure and of a task's last error, in bytes.
	MaxErrorLen = 2048

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
