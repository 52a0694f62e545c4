package transport

import (
	"io"

	"github.com/polylog-mq/polylog/internal/replica"
)

// output is the frames of one write. It refers to their large parts instead of copying them.
type output struct {
	small   []byte // everything else
	splices []splice
	spliced int // bytes in splices
	// finished are the buffers of the messages that end in this write.
	finished []*replica.Buffer
}

// splice is bytes that come before a position of output.small.
type splice struct {
	at int
	b  []byte
}

func (o *output) size() int { return len(o.small) + o.spliced }

// add appends bytes. If they are large, they must not change before reset.
func (o *output) add(b []byte) {
	if len(b) < leastSplice {
		o.small = append(o.small, b...)
		return
	}
	o.splices = append(o.splices, splice{len(o.small), b})
	o.spliced += len(b)
}

func (o *output) writeTo(w io.Writer) (err error) {
	write := func(b []byte) {
		if len(b) > 0 && err == nil {
			_, err = w.Write(b)
		}
	}
	at := 0
	for _, s := range o.splices {
		write(o.small[at:s.at])
		write(s.b)
		at = s.at
	}
	write(o.small[at:])
	return err
}

// reset empties the output after it was written.
func (o *output) reset() {
	for _, b := range o.finished {
		b.Release()
	}
	clear(o.finished)
	clear(o.splices)
	*o = output{small: o.small[:0], splices: o.splices[:0], finished: o.finished[:0]}
}
