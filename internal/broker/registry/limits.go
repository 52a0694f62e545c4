package registry

// Limits.
const (
	// maxSettingLen bounds a configuration, and a schema's metadata and rule set, each in bytes
	// of JSON.
	maxSettingLen = 64 << 10
	// maxReferencedBytes bounds the texts of a schema and all that it references, in bytes.
	maxReferencedBytes = 16 << 20
	// maxMessages bounds the differences that one compatibility check reports.
	maxMessages = 200

	// maxAttempts bounds how often a change is planned again after a conflict.
	maxAttempts = 100
	// maxParsers bounds the requests that parse and compare schemas at the same time, and
	// separately the stored schemas that are being compiled.
	maxParsers = 4
	// maxCompileMemory bounds the estimated memory of each of these two groups, in bytes. A schema
	// that needs more is compiled alone.
	maxCompileMemory = 32 << 20
	// maxCachedBytes bounds the estimated memory of each of the cache's two generations, unless a
	// generation has only one schema. A schema counts as at least minCachedBytes.
	maxCachedBytes = 32 << 20
	minCachedBytes = 8 << 10
)
