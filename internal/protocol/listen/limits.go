package listen

import "time"

const (
	// reservedFiles is the number of file descriptors reserved for the server itself: up
	// to 260 for log, segments and checkpoints, plus listeners and links to other
	// servers.
	reservedFiles = 400
	// maxClients caps client connections.
	maxClients = 100_000
	// idleBytes is the memory of an idle connection.
	idleBytes = 25 << 10
	// unknownClients caps client connections if the open-file limit is unknown.
	unknownClients = 10_000
	// maxHTTP caps HTTP connections.
	maxHTTP = 10_000
	// acceptPause is how long nothing is accepted after the sockets have run out.
	acceptPause = 100 * time.Millisecond
	// handshakeTime is how long a client may take for the TLS handshake, and again for that of WebSocket.
	handshakeTime = 10 * time.Second
	// shedTime is how long a connection that is shed may take to say goodbye.
	shedTime = time.Second
	// maxPEM bounds a file of certificates or keys, in bytes.
	maxPEM = 4 << 20

	// maxUpgradeRequest bounds the HTTP request that opens a WebSocket, in bytes. Browsers add the host's cookies.
	maxUpgradeRequest = 32 << 10
	// webSocketBuffer is how many bytes of a WebSocket are read and decoded at a time.
	webSocketBuffer = 4 << 10
	// maxGathered is how many bytes of WebSocket messages are gathered for one system call.
	maxGathered = 64 << 10
	// maxControlFrame is the size of the largest pong or close frame, and controlTime is how long a
	// client may take to accept one.
	maxControlFrame = 127
	controlTime     = 5 * time.Second

	// pollBuffer is how much a Poller reads from a socket at a time, in bytes. A connection
	// may have to keep that much while it waits for the memory budget.
	pollBuffer = 32 << 10
	// httpWriteStep is how many bytes of an HTTP answer are written at a time, so that the
	// memory budget sees the client's progress.
	httpWriteStep = 256 << 10
	// tlsWriteStep is how many bytes are encrypted before they are sent.
	tlsWriteStep = 128 << 10
	// maxEvents is the number of events per epoll_wait.
	maxEvents = 128
	// aloneAfter is the number of consecutive polls with only one ready socket after which the
	// poller assumes that it serves a single active client; see Poller.Watch.
	aloneAfter = 32

	// keepReads is how many reads a connection's goroutine does before it hands the socket back
	// to the poller.
	keepReads = 16
	// maxHelpedBytes is the largest request, in bytes, for which the reader runs the broker's
	// loop itself. For a larger request it is faster to let another goroutine write the log
	// while the reader reads on.
	maxHelpedBytes = 32 << 10
)

const (
	// A message in a JSON answer reserves readCopies times its size, and encodedCopies times
	// its size in JSON.
	readCopies    = 2
	encodedCopies = 3
	// The messages of one JSON response may reserve at most 1/answerDivisor of the memory
	// budget. The first message may exceed that.
	answerDivisor = 4
	// A value above largeValueBytes is encoded while the response is sent, valuePieceBytes at a
	// time. The latter is a multiple of 3, so that base64 needs no padding between pieces.
	largeValueBytes = 2 << 20
	valuePieceBytes = 48 << 10
)
