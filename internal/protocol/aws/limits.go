package aws

import "time"

const (
	// maxBody is the largest request in bytes: ten MiB of records in base64, and
	// room for the rest.
	maxBody = 16 << 20
	// maxDocument is the largest request, in bytes, for operations that are decoded with
	// encoding/json; see OnJSON.
	maxDocument = 1 << 20
	// firstBody is how many bytes of a request are read before all of it is reserved from the
	// memory budget.
	firstBody = 16 << 10
	// bodyCopies is the factor between a request's size and the memory reserved for it: one
	// copy is read, and one is decoded.
	bodyCopies = 2
	// readCopies is the factor between the size of the records in a response and the memory
	// reserved for them: they are read from the log, and then encoded in base64.
	readCopies = 3
	// keptBuffer is the largest pooled buffer, in bytes, that any request may reuse. A larger
	// one is reused only by a request or response that can reserve its size.
	keptBuffer = 32 << 10

	// maxDepth bounds the nesting of a request, maxItems the items of a list, and maxEntries
	// the entries of a map. The last is lower because the duplicate check is quadratic.
	maxDepth   = 16
	maxItems   = 1024
	maxEntries = 256
	// maxParameters bounds the parameters of a Query request. maxGap bounds how far a
	// parameter's list index may exceed the list's current length.
	maxParameters = 4096
	maxGap        = 64

	// maxSigned bounds the headers that a signature covers.
	maxSigned = 64
	// skew is how far a signature's date may differ from this machine's clock, and maxExpires
	// how long a presigned URL may be valid.
	skew       = 15 * time.Minute
	maxExpires = 7 * 24 * time.Hour

	// headerTime is how long a client may take to send the headers of a request. bodyTime, plus
	// one second per bodyRate bytes, is how long it may take to send the body, and also to read
	// the response. idleTime is how long a connection may be idle.
	headerTime = 10 * time.Second
	bodyTime   = 20 * time.Second
	bodyRate   = 64 << 10
	idleTime   = 5 * time.Minute
	// headerBytes bounds the headers of a request.
	headerBytes = 32 << 10
	// streams is the most concurrent requests on one HTTP/2 connection.
	streams = 250
)
