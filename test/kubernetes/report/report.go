// Package report has the answer that the client in a pod gives to the test.
package report

import "time"

// Port is the client's HTTP port.
const Port = "8080"

// Report covers the time since the previous one.
type Report struct {
	// Flows has an entry for each protocol.
	Flows map[string]Flow
	// Refused counts the new connections that have failed.
	Refused int64
}

// Flow describes the messages of one producer and its consumer.
type Flow struct {
	// Acknowledged counts from the client's start.
	Acknowledged int
	// LongestWait is the longest time from the first attempt to send a message until it was both acknowledged and received.
	LongestWait time.Duration
	// Problem names acknowledged messages that are missing, or says that the flow is stuck.
	Problem string
}
