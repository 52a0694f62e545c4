package store

import "github.com/polylog-mq/polylog/internal/record"

// Exceeds reports whether the entries after index i hold at least the given number of bytes.
// Entries that have been compacted are not counted.
func (l *Log) Exceeds(i record.Index, bytes int) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, e := range l.entries[min(max(i, l.compacted), l.last())-l.compacted:] {
		bytes -= int(e.size)
		if bytes <= 0 {
			return true
		}
	}
	return false
}
