// Package aws implements the wire protocol that Amazon's services share: HTTP requests in one
// of several encodings, signed with Signature Version 4. Each service package (sqs, sns,
// kinesis, dynamodb) provides a table of operations. This package identifies the operation and the
// caller, decodes the request, and encodes the response or the error.
//
// # The path of a request
//
// The URL path is not used for routing. The header X-Amz-Target names the operation of a JSON
// (json.go) or CBOR (cbor.go) request. Any other request uses the older Query encoding, names
// its operation in the parameter Action, and is answered in XML (query.go, xml.go). All
// encodings are driven by the structure's Go type (shape.go). signature.go verifies signatures,
// and authenticate.go identifies the caller.
//
// An operation with a large response writes it incrementally (writer.go), or as an event stream
// (eventstream.go).
//
// As usual with net/http, each request has its own goroutine. An operation may block, but must
// return when the context of its Call is done.
package aws
