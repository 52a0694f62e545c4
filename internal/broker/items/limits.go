package items

const (
	// memoryDivisor bounds the size of all items together to this fraction of
	// memory.refuse-above. Items live in memory, and a checkpoint or a snapshot needs their
	// size several times over.
	memoryDivisor = 8
)
