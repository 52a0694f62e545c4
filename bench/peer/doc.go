// Package peer installs, starts and stops the servers that a run compares, and reads their
// resource usage. Each server gets an empty folder and its own loopback ports.
package peer
