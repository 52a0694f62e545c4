package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// put is an object on its way to the bucket. After a failure the same bytes are written again, so
// a write that lands late changes nothing.
type put struct {
	to     timeline
	key    string
	object []byte // nil once it is stored

	running, stored bool
	// abandoned is set if the object is no longer needed.
	abandoned bool
	// err is the last failure, and retryAt the time of the next attempt on the monotonic clock.
	err     error
	retryAt time.Duration
}

// window holds the puts that take memory. Logs and bases have one each, so neither waits for the
// other.
type window []*put

// hasRoom reports whether the window holds less than the given number of bytes.
func (w window) hasRoom(bytes int) bool {
	for _, p := range w {
		bytes -= cap(p.object)
	}
	return bytes > 0 && len(w) < maxPuts
}

// logWindow returns how many full log objects this node may hold in memory. Bases get half as many.
func (b *Backup) logWindow() int {
	if memory := b.o.Broker.Health().Memory.Limit; memory > 0 {
		return int(min(max(memory/windowMemory, 1), windowObjects))
	}
	return windowObjects
}

// write adds an object to a window, and starts to write it.
func (b *Backup) write(ctx context.Context, w *window, to timeline, key string, object []byte) *put {
	p := &put{to: to, key: key, object: object}
	*w = append(*w, p)
	b.startPut(ctx, p)
	return p
}

func (b *Backup) startPut(ctx context.Context, p *put) {
	p.running = true
	b.o.Background(func() {
		err := p.to.put(ctx, p.key, p.object)
		b.uploader.later(func() {
			p.running, p.stored, p.err, p.retryAt = false, err == nil, err, b.o.Clock.Mono()+retryDelay
			if p.stored {
				bucket.Recycle(p.object)
				p.object = nil
			}
		})
	})
}

// retryPuts removes the puts that have ended from a window, and repeats those that have failed. It
// returns the first failure.
func (b *Backup) retryPuts(ctx context.Context, w *window) (err error) {
	*w = slices.DeleteFunc(*w, func(p *put) bool { return p.stored || p.abandoned && !p.running })
	for _, p := range *w {
		err = cmp.Or(err, p.err)
		if !p.running && b.o.Clock.Mono() >= p.retryAt {
			b.startPut(ctx, p)
		}
	}
	return err
}
