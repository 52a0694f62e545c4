// Package browse lets a front end page through topics, queues and streams, and follow their figures.
// Unlike the descriptions in package ops, which are copies, a Log is a live view of one partition.
//
// An Operator returns Logs after a permission check. A Log checks nothing itself, so a caller that
// reads records must have the right to consume them. A Survey acts for no user: it feeds statistics,
// whose owner decides who may see them.
//
// Only Operator.Send changes anything. Reading neither delivers nor locks a message.
package browse
