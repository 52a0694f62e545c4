package listen

import (
	"context"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// AnswerMemory reserves memory for the stored messages that an HTTP handler reads to build its
// response. The first write of the response replaces this reservation with one for the written
// bytes. Only the handler's goroutine may use an AnswerMemory. A nil AnswerMemory limits
// nothing.
type AnswerMemory struct {
	budget   *budget.Budget
	reserved *budget.Reservation
	added    int // the cost of the messages that were passed to Add, in bytes
	// large are the values that Placeholder has replaced, and largeMemory is reserved for them.
	large       []largeValue
	largeMemory budget.Reservation
}

type answerMemoryKey struct{}

// WithAnswerMemory returns a context for a request whose answer is reserved in r.
func WithAnswerMemory(ctx context.Context, b *budget.Budget, r *budget.Reservation) context.Context {
	return context.WithValue(ctx, answerMemoryKey{}, &AnswerMemory{budget: b, reserved: r})
}

// AnswerMemoryOf returns the AnswerMemory of a request's context, or nil.
func AnswerMemoryOf(ctx context.Context) *AnswerMemory {
	m, _ := ctx.Value(answerMemoryKey{}).(*AnswerMemory)
	return m
}

// Take reserves n more bytes, and waits for them if necessary. The error is budget.ErrClosed.
func (m *AnswerMemory) Take(n int) error {
	if m == nil {
		return nil
	}
	return m.reserved.Await(m.reserved.Size() + n)
}

// Give releases n bytes that were taken.
func (m *AnswerMemory) Give(n int) {
	if m != nil {
		m.reserved.Resize(max(m.reserved.Size()-n, 0))
	}
}

// Expect waits until memory is reserved for the first message of a JSON response. size is the
// message's estimated size in bytes.
func (m *AnswerMemory) Expect(size int) error {
	return m.Take(messageCost(size, min(size, largeValueBytes)))
}

// Add accounts for a message, given its size and the size of its JSON form in bytes, and
// reports whether there is memory for another message of that size.
func (m *AnswerMemory) Add(size, encoded int) (more bool) {
	if m == nil {
		return true
	}
	cost := messageCost(size, encoded)
	m.added += cost
	m.reserved.Resize(max(m.reserved.Size(), m.added))
	return int64(m.added+cost) <= m.budget.Limit()/answerDivisor && m.reserved.Try(m.added+cost)
}

func messageCost(size, encoded int) int { return readCopies*size + encodedCopies*encoded }

// JSONSize returns an upper bound on the size of b in JSON: as a string if b is UTF-8, or else
// in base64.
func JSONSize(b []byte) int {
	n := len(b) + len(b)/3 + len("====")
	if !utf8.Valid(b) {
		return n
	}
	text := len(b)
	for _, c := range b {
		switch {
		case c == '"', c == '\\', c == '\n', c == '\r', c == '\t', c == 0xe2: // 0xe2 starts U+2028 and U+2029
			text += 3
		case c < ' ', c == '<', c == '>', c == '&':
			text += len(`\u0000`) - 1
		}
	}
	return max(n, text)
}
