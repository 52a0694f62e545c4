package mirrors

// MaxBytes is how many bytes of batches an Append should have at most, and a Read returns at most. A single
// batch may be larger.
const MaxBytes = 4 << 20
