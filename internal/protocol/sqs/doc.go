// Package sqs serves Amazon's Simple Queue Service over the broker; clients only need to change
// their endpoint. Package aws has the encodings and the signatures.
//
// # Where things are
//
// The table in api.go lists every operation with its permission and handler; shapes.go
// describes the requests and responses. Handlers are in files named after what they do. They
// call the small interfaces of engine.go, which broker.go implements.
//
// record.go converts between messages and records. A queue's SQS attributes and tags form a
// Config (config.go), which the broker stores with the queue. A receipt handle is the id of a
// lease (receipt.go).
package sqs
