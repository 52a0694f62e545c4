package server

import "time"

const (
	// drainTime is how long requests under way may take to be answered once the
	// server stops. What is left then, of the broker and after it of HTTP, is given
	// closeTime to end; together they stay under a second.
	drainTime = 600 * time.Millisecond
	closeTime = 150 * time.Millisecond

	// shardTime bounds how long a member of a cluster waits for leaders of the shards, and
	// then until it has caught up, before it serves.
	shardTime = 20 * time.Second

	// startTime bounds how long a request waits for the server to start. Who needs an
	// answer sooner gives up sooner.
	startTime = time.Minute

	// freePortTries is how often a port is looked for that is free on both
	// addresses of localhost.
	freePortTries = 8

	// Limits of the HTTP listener.
	httpHeaderTime  = 5 * time.Second
	httpIdleTime    = 2 * time.Minute
	httpHeaderBytes = 32 << 10
	// Each httpBodyStep bytes of a request's body must arrive within httpBodyTime.
	httpBodyStep = 64 << 10
	httpBodyTime = 30 * time.Second

	// memoryShare is the part of a container's memory limit that the garbage
	// collector may let the heap grow to.
	memoryShare = 0.9
	// memoryLooks is how often the memory of the process is looked at. While there
	// is too much of it, what can be is given back each time, but the collections
	// that this takes have one part in memoryRelief of the time at most: a large heap
	// takes seconds. To end an alarm takes a sixteenth (memorySlack) less than to
	// begin one.
	memoryLooks  = time.Second
	memoryRelief = 10
	memorySlack  = 16
	// cacheLooks is how often the size of the cache is looked at while it holds more
	// than cacheLarge: whoever takes a gigabyte within it still finds as much free.
	cacheLooks = 100 * time.Millisecond
	cacheLarge = 128 << 20
	// cacheGrowth is in bytes a second.
	cacheGrowth = 128 << 20

	// embeddedFile is the size of a file of the log in somebody else's process: files
	// are laid out whole, which takes time where they lie in memory.
	embeddedFile = 4 << 20
	// garbageBytes is about how much garbage the heap may hold before it is
	// collected, but no less than leastGarbage percent of what is in use and no more
	// than mostGarbage.
	garbageBytes = 24 << 20
	leastGarbage = 20
	mostGarbage  = 200
)
