package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"
)

// The AMQP 1.0 descriptors that this package uses.
const (
	descOpen           = 0x10
	descBegin          = 0x11
	descAttach         = 0x12
	descFlow           = 0x13
	descTransfer       = 0x14
	descDisposition    = 0x15
	descDetach         = 0x16
	descEnd            = 0x17
	descClose          = 0x18
	descAccepted       = 0x24
	descSource         = 0x28
	descTarget         = 0x29
	descSASLMechanisms = 0x40
	descSASLInit       = 0x41
	descSASLOutcome    = 0x44
	descHeader         = 0x70
)

// Encoded values of AMQP 1.0.
const (
	null10  = "\x40"
	true10  = "\x41"
	false10 = "\x42"
	zero10  = "\x43"
)

// uint10 always uses four bytes, so that the number can be replaced in place.
func uint10(n uint32) string { return string(binary.BigEndian.AppendUint32([]byte{0x70}, n)) }

func string10(s string) string { return string([]byte{0xa1, byte(len(s))}) + s }

// list10 returns a described list of less than 255 bytes.
func list10(descriptor byte, fields ...string) string {
	all := strings.Join(fields, "")
	return string([]byte{0, 0x53, descriptor, 0xc0, byte(len(all) + 1), byte(len(fields))}) + all
}

// firstField is the offset of the first field in a result of frame10.
const firstField = 8 + 6

// frame10 returns a frame on channel 0.
func frame10(body string) []byte {
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, 0, 0, 0), body...)
}

// performative is a frame's body, whose fields are read in turn.
type performative struct {
	descriptor byte // 0: no frame
	fields     []byte
}

// parsePerformative parses a frame that has a body. The end of a link, session or connection is an error.
func parsePerformative(frame []byte) (performative, error) {
	b := frame[4*int(frame[4]):]
	switch {
	case b[1] != 0x53, b[2] == descDetach, b[2] == descEnd, b[2] == descClose:
	case b[3] == 0xc0:
		return performative{b[2], b[6 : 5+int(b[4])]}, nil
	case b[3] == 0xd0:
		return performative{b[2], b[12 : 8+binary.BigEndian.Uint32(b[4:])]}, nil
	}
	return performative{}, fmt.Errorf("the server sent %.400q", b)
}

// skip passes over n fields. The high bits of a format code give the value's layout.
func (p *performative) skip(n int) {
	for ; n > 0 && len(p.fields) > 0; n-- {
		size := 0
		switch layout := p.fields[0] >> 4; {
		case layout == 0: // a descriptor and a value follow
			n += 2
		case layout < 0xa: // 0, 1, 2, 4, 8 or 16 bytes
			size = (1 << (layout - 4)) / 2
		case layout%2 == 0:
			size = 1 + int(p.fields[1])
		default:
			size = 4 + int(binary.BigEndian.Uint32(p.fields[1:]))
		}
		p.fields = p.fields[1+size:]
	}
}

// next reads a field. It returns the field's value if it is a uint, and otherwise absent.
func (p *performative) next(absent uint32) uint32 {
	b := p.fields
	if len(b) == 0 {
		return absent
	}
	p.skip(1)
	switch b[0] {
	case 0x43:
		return 0
	case 0x52:
		return uint32(b[1])
	case 0x70:
		return binary.BigEndian.Uint32(b[1:])
	}
	return absent
}

// performative is like method, for AMQP 1.0.
func (w *wire) performative() (performative, error) {
	for {
		if b := w.in[w.from:w.to]; len(b) >= 8 {
			if n := int(binary.BigEndian.Uint32(b)); n <= len(b) {
				w.from += n
				if n == 8 { // a heartbeat
					continue
				}
				return parsePerformative(b[:n])
			}
		}
		if w.dry {
			return performative{}, nil
		}
		if err := w.fill(); err != nil {
			return performative{}, err
		}
	}
}

// openWindow is a session window that a load never fills.
const openWindow = math.MaxInt32

// attach connects as guest, and asks for a link to or from a queue with unsettled messages. It returns
// the id of the server's first transfer.
func (w *wire) attach(addr, queue string, receives bool) (firstTransfer uint32, err error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return 0, fmt.Errorf("connect: %w", err)
	}
	c := &conn{Conn: nc, r: bufio.NewReader(nc)}
	role, source, target := false10, null10, string10("/queues/"+queue)
	if receives {
		role, source, target = true10, target, source
	}
	begin, err := c.beginSession()
	if err == nil {
		const unsettled, settleFirst = "\x50\x00", "\x50\x00"
		_, err = c.Write(frame10(list10(descAttach, string10("bench"), zero10, role, unsettled, settleFirst,
			list10(descSource, source), list10(descTarget, target), null10, null10, zero10)))
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("open a link at %s: %w", addr, err), c.Close())
	}
	*w, err = newWire(c)
	begin.skip(1) // remote-channel
	return begin.next(0), err
}

// beginSession logs in, and returns the server's begin.
func (c *conn) beginSession() (answer performative, err error) {
	login := frame10(list10(descSASLInit, "\xa3\x05PLAIN", "\xa0\x0c\x00guest\x00guest"))
	login[5] = 1 // the frame type of SASL
	for _, step := range []struct {
		header string
		frame  []byte
		answer byte
	}{
		{"AMQP\x03\x01\x00\x00", nil, descSASLMechanisms},
		{"", login, descSASLOutcome},
		{"AMQP\x00\x01\x00\x00", frame10(list10(descOpen, string10("bench"), null10, uint10(wireBuffer/2))), descOpen},
		{"", frame10(list10(descBegin, null10, zero10, uint10(openWindow), uint10(openWindow))), descBegin},
	} {
		if answer, err = c.exchange(step.header, step.frame); err != nil {
			return answer, err
		}
		if answer.descriptor != step.answer {
			return answer, fmt.Errorf("the server sent performative %#x instead of %#x", answer.descriptor, step.answer)
		}
	}
	return answer, nil
}

// exchange sends a protocol header and a frame, either of which may be empty, and reads one frame.
func (c *conn) exchange(header string, frame []byte) (performative, error) {
	errDeadline := c.SetDeadline(time.Now().Add(timeout))
	_, errWrite := c.Write(slices.Concat([]byte(header), frame))
	_, errHeader := c.r.Discard(len(header))
	size, err := c.r.Peek(4)
	if err := errors.Join(errDeadline, errWrite, errHeader, err); err != nil {
		return performative{}, err
	}
	frame = make([]byte, min(binary.BigEndian.Uint32(size), wireBuffer))
	if _, err := io.ReadFull(c.r, frame); err != nil {
		return performative{}, err
	}
	return parsePerformative(frame)
}
