// Package tier records which records are in object storage (ADR 49, docs/format/tier.md). It has
// two state machines: Index in each data shard, and Location in the metadata group.
//
// # The index
//
// An object holds one offset range of one partition. The shard's log decides which objects exist;
// the bucket is never asked. Every object goes through these states, and never back:
//
//	Begin        Add        log start passes it,       Deleted
//	  |           |         or partition dropped          |
//	  v           v                  |                    v
//	begun ----> live ----------------+----> released ----> forgotten
//	  |                                        ^
//	  +---------- Abort, or Add refused -------+
//
// Begin is committed before the object is written, so the index knows every name that may be in
// the bucket. A partition's live objects are contiguous, and the first one holds its log start
// offset:
//
//	log start        tiered end              high watermark
//	    v                v                        v
//	[ object ][ object  ][  only on local disks   ]
//
// # The location
//
// Location holds the bucket's URL and the cluster's timeline. A new URL takes effect when every
// node has confirmed that it can read a marker there.
package tier
