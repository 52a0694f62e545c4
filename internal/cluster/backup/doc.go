// Package backup continuously copies a cluster to its bucket, and restores a cluster from there
// (ADR 50, docs/format/backup.md).
//
// The bucket is treated like one more replica. Each group's leader uploads a base, which is a
// snapshot, and then the committed log. A cut chooses an index in every group:
//
//	group 0   [base]--[log]--[log]--[log]-|-
//	group 1   [base]--[log]--[base]-[log]-|-[log]
//	group 2   [base]----------------------|
//	                                     cut
//
// There was one moment at which all logs ended at those indexes, so a cut holds no effect without
// its cause (cut.go). Its manifest is written last, and names everything that a restore needs.
//
// The metadata group's leader runs a round at each interval (round.go), and needs no replica of
// the other groups:
//
//  1. It checks that no other cluster writes to the timeline (owner.go).
//  2. It takes a cut, waits for the uploads (upload.go, base.go), logs the cut, and writes the
//     manifest.
//  3. It logs which cuts are kept, and deletes the objects that none of them needs (retention.go).
//
// No loop, acknowledgement, start or election waits for the bucket: only the rounds, the writes in
// the background (put.go), the operator's methods and a restore call it. Step never waits for a
// loop or for another node, so a simulator can call it in place of Run.
package backup
