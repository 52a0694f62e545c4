package command

import (
	"io"
	"sync"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// EscapingWriter replaces control characters, except newline and tab, by escapes such as \u001b.
// Run puts one in front of stdout and stderr, because names are chosen by other users and could
// otherwise control the terminal. JSON that passes through keeps its meaning. An EscapingWriter
// is safe for concurrent use.
type EscapingWriter struct {
	Raw io.Writer

	mu      sync.Mutex
	partial []byte // the start of a UTF-8 sequence that the next Write completes
}

// Write implements io.Writer.
func (w *EscapingWriter) Write(p []byte) (int, error) {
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
	if _, err := io.WriteString(w.Raw, display.Escape(text[:end], "\n\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Unescaped returns the stream behind an EscapingWriter.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*EscapingWriter); ok {
		return e.Raw
	}
	return w
}
