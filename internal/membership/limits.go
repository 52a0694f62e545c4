package membership

import "time"

const (
	// DefaultPort is where nodes listen for each other.
	DefaultPort = "7633"

	// stepEvery is how often a member looks what is to be done, reportEvery how often it
	// tells the others how it is, aliveFor for how long they believe that.
	stepEvery   = 250 * time.Millisecond
	reportEvery = time.Second
	aliveFor    = 4 * time.Second
	// A node gives up its leaders when its disk has stalled for slowDisk, or it has missed a
	// living node for partialAfter, which lets reports of a dead one expire. It gets them
	// back after steadyAfter without trouble. handOverRest follows a hand-over that failed.
	slowDisk     = time.Second
	partialAfter = 2500 * time.Millisecond
	steadyAfter  = 10 * time.Second
	handOverRest = 5 * time.Second
	// callTime bounds the wait for an answer of Calls.
	callTime = 3 * time.Second
	// commandTime bounds a command about members, answerTime one try of it.
	commandTime = 10 * time.Second
	answerTime  = 2 * time.Second
	retryDelay  = 100 * time.Millisecond
	// seedDelay is how often seeds are asked anew, seedTime how long one may take.
	seedDelay = 300 * time.Millisecond
	seedTime  = 2 * time.Second
	// joinPatience is how long a node with an invitation tries to join.
	joinPatience = 30 * time.Second
	// neededTime bounds how long a node that ends waits until it can be missed, leaveTime
	// how long until others lead. drainLook is how often it looks.
	neededTime = 5 * time.Second
	leaveTime  = 2 * time.Second
	drainLook  = 20 * time.Millisecond
	// LeastSecret is how many bytes the common secret has at least: who listens to a
	// proof could guess a shorter one.
	LeastSecret = 16
	maxFile     = 1 << 20
)
