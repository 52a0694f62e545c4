package exec

// batchBytes is the size at which a batch of rows is passed on, however few rows it has.
const batchBytes = 256 << 10
