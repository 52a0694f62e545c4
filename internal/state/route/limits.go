package route

// Limits of what the state holds and of what its decoders accept.
const (
	// maxSavedBytes bounds the bindings that are kept for a queue in the trash. It is a part of the log's format.
	maxSavedBytes = 1 << 20
	// MaxDepth is how deep tables and arrays may be nested.
	MaxDepth = 16
	// MaxTableLen bounds the arguments of an exchange or a binding, in bytes.
	MaxTableLen = 1 << 16
	// MaxNameLen bounds the names of exchanges and tenants, and MaxKeyLen a
	// routing key, in bytes (AMQP's short string).
	MaxNameLen = 255
	MaxKeyLen  = 255
	// MaxHashes bounds the number of '#' wildcards in one topic pattern, and MaxWeight the
	// weight of a binding in consistent hashing.
	MaxHashes = 8
	MaxWeight = 1000
	// MaxPolicies is per cluster; every declaration checks them all. MaxPatternLen
	// bounds a policy's pattern, in bytes.
	MaxPolicies   = 1 << 10
	MaxPatternLen = 1024
	// MaxTenants, MaxExchanges and MaxBindings are limits per cluster.
	MaxTenants   = 1 << 16
	MaxExchanges = 1 << 18
	MaxBindings  = 1 << 22
	// sweptAtOnce is the most leftover bindings of deleted exchanges that are removed after
	// each command.
	sweptAtOnce = 1 << 10
	// maxVisited bounds the exchanges that one message passes.
	maxVisited = 1 << 12

	// pageVersion begins the value of every checkpoint page.
	pageVersion = 1
	// bindingsPerPage bounds a checkpoint page of bindings.
	bindingsPerPage = 64
	// pointsPerWeight is how finely a consistent hash divides its ring.
	pointsPerWeight = 40
)
