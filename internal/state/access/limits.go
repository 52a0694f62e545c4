package access

// Limits of what the state holds and of what its decoders accept.
const (
	// MaxUsers bounds the users of a cluster, and MaxPermissions the permissions of one user.
	MaxUsers       = 1 << 16
	MaxPermissions = 1 << 12
	// MaxRules bounds the rules of one principal.
	MaxRules = 1 << 14
	// MinIterations and MaxIterations bound the SCRAM iteration count, as in Kafka.
	MinIterations = 4096
	MaxIterations = 16384
	// MaxTokens, MaxAccessKeys and MaxQuotas are limits per cluster.
	MaxTokens     = 1 << 14
	MaxAccessKeys = 1 << 16
	MaxQuotas     = 1 << 14
	// MinKeyID is the length of the shortest id of an access key, in bytes.
	MinKeyID = 3
	// MaxNameLen bounds the names of users, tenants and exchanges, in bytes.
	MaxNameLen = 255
	// MaxPatternLen bounds a regular expression, in bytes.
	MaxPatternLen = 1024
	// maxExpanded bounds a regular expression after {username} and {vhost} are expanded.
	maxExpanded = 8 << 10
	// MaxTags bounds the tags of a user.
	MaxTags = 64
	// maxHashLen bounds a password's hash and a salt, in bytes.
	maxHashLen = 128

	// maxSealedLen bounds a sealed secret, in bytes.
	maxSealedLen = 1 << 10

	// pageVersion is the first byte of a checkpoint page. The page of a user with verifiers
	// starts with verifiersVersion instead.
	pageVersion      = 1
	verifiersVersion = 2
)
