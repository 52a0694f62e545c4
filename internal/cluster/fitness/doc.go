// Package fitness judges whether a node is fit to lead shards, to take writes and to serve clients (ADR 96).
// Leadership, readiness, the shedding of clients, safe-to-stop and health all follow its verdict.
//
//	Sample ──► Window.Judge ──► Verdict ──► Rank      leadership
//	(several    (the last two    (a set of   Forwards  writes under a memory alarm
//	 a second)   minutes)         reasons)   Ready     /readyz
//	                                         Serves    shedding
//
// A node judges itself, and sends the verdict to the others in its status report. Only a crash loop is judged
// by the others (Restarts), because each process of that node begins without evidence.
//
// The package is pure: it reads no clock, starts no goroutine, and does no I/O. No type is safe for concurrent use.
package fitness
