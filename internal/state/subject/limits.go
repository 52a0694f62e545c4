package subject

import "math"

// Limits. Those on totals apply to all tenants of a cluster together.
const (
	// MaxVersions bounds the versions, soft-deleted ones included.
	MaxVersions = 100_000
	// MaxSubjects bounds the subjects, including those that only have settings.
	MaxSubjects = 100_000
	// MaxContexts bounds the contexts in which a schema has ever been registered.
	MaxContexts = 4096
	// MaxBytes bounds the compressed texts, references, metadata, rules, configurations and
	// associations.
	MaxBytes = 128 << 20
	// MaxNameLen bounds the name of a subject or context, in bytes.
	MaxNameLen = 1024

	// maxNumber is the highest id and the highest version number.
	maxNumber = math.MaxInt32
	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
)
