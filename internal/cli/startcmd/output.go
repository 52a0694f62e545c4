package startcmd

import (
	"io"
	"time"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/server/config"
)

const (
	// logWait is how long a line may wait for stderr before the log continues in the background. The loops of the
	// shards log too, so it is well below their tick.
	logWait = 25 * time.Millisecond
	// welcomeWait is the same for the startup message on stdout.
	welcomeWait = 2 * time.Second
)

// queueLog returns a writer for a server's log that does not block if stderr does. The caller must flush it.
func queueLog(stderr io.Writer, c *config.Config) *logqueue.Writer {
	direct := (&command.Invocation{Err: stderr}).Logger(c)
	return logqueue.New(stderr, logWait, func(dropped int64) {
		direct.Error("the log was blocked, and lines were dropped here", "lines", dropped)
	})
}
