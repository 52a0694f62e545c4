// Package storage has the operations on a cluster's bucket: the status and verification of tiered objects, and the
// cuts of the backup. It also observes both for the health checks.
//
// A long operation reports its progress to a Reporter. What a verification has found outlasts the request and a
// restart, in ops.VerifyFindings.
package storage
