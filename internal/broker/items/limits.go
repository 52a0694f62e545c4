package items

const (
	// memoryDivisor limits the total size of all items to memory.refuse-above divided by this
	// number. Items live in memory, and a checkpoint or a snapshot needs several times their
	// size.
	memoryDivisor = 8

	// An iteration reads firstPage items of each shard at first, and doubles that up to maxPage.
	firstPage = 8
	maxPage   = 1024
)
