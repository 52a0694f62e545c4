package filter

const (
	// maxFields bounds the entries of a property filter, as in RabbitMQ.
	maxFields = 16
	// maxLength and maxTokens bound the characters and tokens of a SQL filter, as in RabbitMQ.
	// maxTokens also bounds the recursion of parsing and evaluation.
	maxLength = 4096
	maxTokens = 200
	// maxAlphabet bounds the distinct characters beyond ASCII in a LIKE pattern that contains "_".
	maxAlphabet = 127
)
