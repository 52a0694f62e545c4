package aws

import "time"

const (
	// maxBody is the largest request in bytes: ten MiB of records in base64, and
	// room for the rest.
	maxBody = 16 << 20
	// maxDocument is the largest request that no Shape bounds; see OnJSON.
	maxDocument = 1 << 20
	// firstBody is how many bytes of a request are read before all of it is reserved from the
	// memory budget.
	firstBody = 16 << 10
	// bodyCopies is the multiple of its size that a request reserves: it is read and decoded.
	bodyCopies = 2
	// readCopies is the multiple of their size that records reserve on their way into an
	// answer: they are read, and then encoded in base64.
	readCopies = 3
	// keptBuffer is the largest pooled buffer, in bytes, that any request may reuse. A larger
	// one is reused only by a request or response that can reserve its size.
	keptBuffer = 32 << 10

	// maxDepth bounds the nesting of a request, maxItems the items of a list and
	// maxEntries the entries of a map, each of which is compared with the others.
	maxDepth   = 16
	maxItems   = 1024
	maxEntries = 256
	// maxParameters bounds the parameters of a request in Query, and maxGap how many
	// items of a list one parameter may add.
	maxParameters = 4096
	maxGap        = 64

	// maxSigned bounds the headers that a signature covers.
	maxSigned = 64
	// skew is how far a signature's date may differ from this machine's clock, and maxExpires
	// how long a presigned URL may be valid.
	skew       = 15 * time.Minute
	maxExpires = 7 * 24 * time.Hour

	// headerTime is how long a client may take for the headers of a request, and
	// bodyTime for its body, with another second for each bodyRate bytes. An answer
	// must be taken in the same time. idleTime is how long a connection may rest.
	headerTime = 10 * time.Second
	bodyTime   = 20 * time.Second
	bodyRate   = 64 << 10
	idleTime   = 5 * time.Minute
	// headerBytes bounds the headers of a request.
	headerBytes = 32 << 10
	// streams is the most concurrent requests on one HTTP/2 connection.
	streams = 250
)
