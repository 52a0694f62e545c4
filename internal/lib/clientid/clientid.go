// Package clientid has the Kafka client ids by which the broker recognises Polylog's command line. They are in a
// package of their own so that the commands that only call a server need not import the broker.
package clientid

const (
	// CommandLine asks that a deleted topic goes to the trash, whatever its age.
	CommandLine = "polylog-cli"
	// CommandLinePermanent asks that a deleted topic bypasses the trash.
	CommandLinePermanent = "polylog-cli-permanent"
)
