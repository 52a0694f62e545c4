package server

import (
	"log/slog"
	"os"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/logqueue"
)

// auditFile writes to log.audit-file. A line that is not in the file when Write returns also goes to the
// server's log: the file may stay blocked until the process ends, and slog ignores a writer's errors.
type auditFile struct {
	file  *os.File
	queue *logqueue.Writer
	log   *slog.Logger
}

func openAuditFile(path string, log *slog.Logger) (*auditFile, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	direct := slog.New(slog.NewJSONHandler(file, nil))
	queue := logqueue.New(file, auditWait, func(dropped int64) { direct.Info("audit", "event", "dropped", "lines", dropped) })
	return &auditFile{file: file, queue: queue, log: log}, nil
}

func (f *auditFile) Write(line []byte) (int, error) {
	n, err := f.queue.Write(line)
	if err != nil {
		f.log.Error("cannot write to the audit file", "error", err, "line", strings.TrimSpace(string(line)))
	}
	return n, err
}

func (f *auditFile) Close() error {
	f.queue.Flush()
	return f.file.Close()
}

// Logs returns the status of the server's log under the name "server", and of any audit file under "audit".
func (s *Server) Logs() map[string]logqueue.Status {
	all := map[string]logqueue.Status{"server": {}}
	if s.opts.LogQueue != nil {
		all["server"] = s.opts.LogQueue.Status()
	}
	if s.auditFile != nil {
		all["audit"] = s.auditFile.queue.Status()
	}
	return all
}
