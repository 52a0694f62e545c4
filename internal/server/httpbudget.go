package server

import (
	"hash/maphash"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// budgeted makes the requests and responses of h reserve memory from the memory budget.
//
// A handler builds its response before the size is known. So a GET first reserves the size of
// the last response for the same URL, and is refused if an unexpectedly large response does not
// fit.
func budgeted(h http.Handler, b *budget.Budget) http.Handler {
	sizes := &answerSizes{seed: maphash.MakeSeed()}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := listen.OpenRequest(b, r)
		defer client.Close()
		out := &budgetedAnswer{ResponseWriter: w, client: client, memory: client.Answers.NewReservation()}
		defer out.sendStatus()
		r = r.WithContext(listen.WithAnswerMemory(r.Context(), b, &out.memory)) // a copy: net/http keeps its own body
		out.messages = listen.AnswerMemoryOf(r.Context())
		if r.ContentLength != 0 {
			r.Body = &budgetedBody{
				ReadCloser: r.Body, control: http.NewResponseController(w), client: client,
				memory: client.Requests.NewReservation(), announced: int(min(r.ContentLength, httpLargestBody)),
			}
			h.ServeHTTP(out, r)
			return
		}
		if r.Method == http.MethodGet {
			out.learn = func(size int) { sizes.set(r.RequestURI, size) }
			if out.memory.Await(budget.Cost(sizes.expect(r.RequestURI), httpAnswerCopies)) != nil {
				out.refuse()
				return
			}
			defer out.noteSize(0) // in case the handler writes nothing
		}
		h.ServeHTTP(out, r)
	})
}

// budgetedBody reserves memory for a request's body, and for what it is decoded into.
type budgetedBody struct {
	io.ReadCloser
	control   *http.ResponseController
	client    *budget.Client
	memory    budget.Reservation
	announced int // Content-Length, -1 if there is none
	received  int
}

// Read reserves memory for the whole body once its first httpFirstBody bytes have arrived. So a
// client cannot take memory merely by announcing a Content-Length, and an admitted request does
// not wait for memory again.
func (b *budgetedBody) Read(p []byte) (int, error) {
	if b.received < httpFirstBody {
		p = p[:min(len(p), httpFirstBody-b.received)]
	} else if size := budget.Cost(max(b.announced, b.received), httpBodyCopies); !b.memory.Try(size) {
		_ = b.control.SetReadDeadline(time.Time{}) // the wait is not the client's fault
		if err := b.memory.Await(size); err != nil {
			return 0, err
		}
		_ = b.control.SetReadDeadline(time.Now().Add(httpBodyTime))
	}
	n, err := listen.ReadRequest(b.client, b.ReadCloser, p)
	b.received += n
	return n, err
}

// Close releases the memory, for a handler that goes on long after it has dropped the request.
func (b *budgetedBody) Close() error {
	b.memory.Release()
	return b.ReadCloser.Close()
}

// Unwrap is for a handler that reads an endless body, and reserves memory itself.
func (b *budgetedBody) Unwrap() io.ReadCloser { return b.ReadCloser }

// budgetedAnswer accounts for the bytes of each write until the client has taken them. It
// holds the status back until the first write, so that it can still refuse the request.
type budgetedAnswer struct {
	http.ResponseWriter
	client *budget.Client
	memory budget.Reservation
	// messages holds the large values of the response.
	messages *listen.AnswerMemory
	// learn is called with the size of the first write. It is set only for a GET, whose
	// response can safely be dropped, and is cleared after the first write.
	learn   func(size int)
	status  int  // 0 until the handler sets it
	sent    bool // the status was passed on
	refused bool
}

// WriteHeader implements http.ResponseWriter.
func (a *budgetedAnswer) WriteHeader(status int) {
	if a.status == 0 {
		a.status = status
	}
}

func (a *budgetedAnswer) sendStatus() {
	if !a.sent && a.status != 0 {
		a.ResponseWriter.WriteHeader(a.status)
	}
	a.sent = true
}

// Write implements http.ResponseWriter.
func (a *budgetedAnswer) Write(p []byte) (int, error) { return a.messages.Write(p, a.write) }

func (a *budgetedAnswer) write(p []byte) (int, error) {
	if a.learn != nil && !a.sent && !a.memory.Overdraw(len(p)) {
		a.refuse()
	}
	a.noteSize(len(p))
	if a.refused {
		return 0, http.ErrAbortHandler
	}
	a.sendStatus()
	a.memory.Resize(len(p))
	defer a.memory.Release()
	return listen.WriteAnswer(a.client, a.ResponseWriter, p)
}

func (a *budgetedAnswer) noteSize(size int) {
	if a.learn != nil {
		a.learn(size)
		a.learn = nil
	}
}

func (a *budgetedAnswer) refuse() {
	a.sent, a.refused = true, true
	a.Header().Set("Retry-After", "1")
	http.Error(a.ResponseWriter, "the memory budget for answers is used up: try again", http.StatusServiceUnavailable)
}

// FlushError is for http.ResponseController.
func (a *budgetedAnswer) FlushError() error {
	a.sendStatus()
	a.noteSize(0)
	a.memory.Release() // a stream may last long
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (a *budgetedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// answerSizes remembers the sizes of answers by URL. A slot holds the upper half of the
// URL's hash and the size; URLs that share a slot replace each other. It is safe for
// concurrent use.
type answerSizes struct {
	seed  maphash.Seed
	slots [httpKnownAnswers]atomic.Uint64
}

// expect returns the size of the URL's last response in bytes. It returns 0 for the first
// request for a URL, and httpGuessedAnswer until that request is answered.
func (s *answerSizes) expect(url string) int {
	hash := maphash.String(s.seed, url)
	if slot := s.slots[hash%httpKnownAnswers].Load(); slot>>32 == hash>>32 {
		return int(uint32(slot))
	}
	s.set(url, httpGuessedAnswer)
	return 0
}

func (s *answerSizes) set(url string, size int) {
	hash := maphash.String(s.seed, url)
	s.slots[hash%httpKnownAnswers].Store(hash>>32<<32 | uint64(uint32(size)))
}
