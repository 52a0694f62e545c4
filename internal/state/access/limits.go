package access

// Limits of what the state holds and of what its decoders accept.
const (
	// MaxUsers bounds a cluster, MaxPermissions the permissions of one user.
	MaxUsers       = 1 << 16
	MaxPermissions = 1 << 12
	// MaxRules bounds the rules of one principal.
	MaxRules = 1 << 14
	// MinIterations and MaxIterations bound those of SCRAM, as Kafka does.
	MinIterations = 4096
	MaxIterations = 16384
	// MaxTokens, MaxAccessKeys and MaxQuotas bound a cluster.
	MaxTokens     = 1 << 14
	MaxAccessKeys = 1 << 16
	MaxQuotas     = 1 << 14
	// MinKeyID is the length of the shortest id of an access key, in bytes.
	MinKeyID = 3
	// MaxNameLen bounds the names of users, tenants and exchanges, in bytes.
	MaxNameLen = 255
	// MaxPatternLen bounds a regular expression, in bytes.
	MaxPatternLen = 1024
	// maxExpanded bounds one with names in it.
	maxExpanded = 8 << 10
	// MaxTags bounds the tags of a user.
	MaxTags = 64
	// maxHashLen bounds a password's hash and a salt, in bytes.
	maxHashLen = 128

	// maxSealedLen bounds a sealed secret, in bytes.
	maxSealedLen = 1 << 10

	// pageVersion begins the value of every checkpoint page, but that of a user with
	// verifiers begins with verifiersVersion.
	pageVersion      = 1
	verifiersVersion = 2
)
