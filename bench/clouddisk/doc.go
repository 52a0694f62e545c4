// Package clouddisk models a network volume, such as Amazon's gp3, below an ordinary file system.
// Any program can use it, with or without direct I/O.
//
//	server → ext4 → loop device (direct I/O) → one FUSE file → model → sparse file
//
// The model is one queue. A read or write occupies it for its size divided by Bandwidth, in the
// order of arrival, and completes Latency later. Requests in flight therefore share the bandwidth
// and overlap their latencies. Such a volume has no volatile cache, so a flush is free, and a sync
// costs the writes that ext4 issues for it. There is no limit on operations per second.
//
// The model runs in a process of its own. A process that both serves and uses a FUSE file can
// deadlock, and a separate one still unmounts the disk when its parent has been killed.
package clouddisk
