// Package segment reads and writes run indexes and level 1 data files (docs/format/segment.md).
//
// A run index lists the runs of one data file, sorted by partition, priority and offset: a
// sealed WAL file with its run index is a level 0 segment. A level 1 data file holds bodies
// that were rewritten in that same order, and has a run index of the same form.
package segment
