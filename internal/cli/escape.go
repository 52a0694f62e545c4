package cli

import (
	"io"
	"sync"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// escapingWriter replaces control characters, except newline and tab, by escapes such as \u001b.
// Run puts one in front of stdout and stderr, because names are chosen by other users and could
// otherwise control the terminal. JSON that passes through keeps its meaning. An escapingWriter
// is safe for concurrent use.
type escapingWriter struct {
	raw io.Writer

	mu      sync.Mutex
	partial []byte // the start of a UTF-8 sequence that the next Write completes
}

// Write implements io.Writer.
func (w *escapingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := string(w.partial) + string(p)
	end := len(text)
	for i := max(0, end-utf8.UTFMax+1); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	w.partial = []byte(text[end:])
	if _, err := io.WriteString(w.raw, display.Escape(text[:end], "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// unescaped returns the stream behind an escapingWriter.
func unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*escapingWriter); ok {
		return e.raw
	}
	return w
}

// recordOutput returns the writer for records in the given format. Records pass byte for byte
// into pipes and files. On a terminal they are escaped, unless the user has written a format.
func (a *App) recordOutput(format string) io.Writer {
	if terminal(a.Out) && (format == formatText || format == formatWide || format == formatJSON) {
		return a.Out
	}
	return unescaped(a.Out)
}
