// Package aws is what Amazon's services have in common on the wire: requests over
// HTTP in one of several encodings, signed with Signature Version 4. The packages of
// the services (sqs, kinesis, dynamodb) give it a table of operations; it finds out what a
// request asks for and who asks, decodes it, and encodes the answer or the error.
//
// # The way of a request
//
// The path does not matter. The header X-Amz-Target names the operation of a request
// in JSON (json.go) or CBOR (cbor.go); any other is in the older Query encoding, answered with XML
// (query.go, xml.go), and has a parameter Action. All encodings are driven by the
// same description of a structure, which is its Go type (shape.go). Signatures are
// verified by signature.go, and authenticate.go decides whose the request is.
//
// An operation with a long answer writes it piece by piece (writer.go), or as a stream of
// events (eventstream.go).
//
// A request is served on its own goroutine, as net/http has it: an operation may
// block, as long as it ends when the context of its Call does.
package aws
