package resp

import (
	"bytes"
	"errors"
	"math"
)

// Limits bound what a client may send.
type Limits struct {
	Args int // arguments per command
	Bulk int // bytes of an argument
}

// maxLine bounds a length line or an inline command, in bytes (Redis: PROTO_INLINE_MAX_SIZE).
const maxLine = 64 << 10

// Parser parses commands from a buffer. It resumes an incomplete command where it stopped, so
// that a large one is not parsed twice. The zero value is ready once Limits is set.
type Parser struct {
	Limits

	state
	spans []span
	args  [][]byte
}

// state is how far a command is parsed.
type state struct {
	pos  int // offset in the buffer
	want int // arguments of the command; 0: its first line has not been read
	bulk int // length of the argument at pos, plus one; 0: not read yet
}

// span is an argument of the command, within the buffer.
type span struct{ from, to int }

// ProtocolError describes malformed input, in Redis' wording. The connection must be closed,
// since the start of the next command is unknown.
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Next returns the first command in b and its length in bytes, which is 0 if the command is
// incomplete. Until it is complete, the caller may only append to b. A command may be empty, as
// for a blank line. The arguments alias b, and the args slice is reused. Errors are a
// ProtocolError.
func (p *Parser) Next(b []byte) (args [][]byte, n int, err error) {
	if p.want == 0 {
		if len(b) == 0 {
			return nil, 0, nil
		}
		if b[0] != '*' {
			return p.inline(b)
		}
		count, ok, err := p.length(b, math.MaxInt32, "too big mbulk count string", "invalid multibulk length")
		if !ok || err != nil {
			return nil, 0, err
		}
		if count <= 0 {
			return p.end(b, p.pos)
		}
		if count > p.Args {
			return nil, 0, ProtocolError("invalid multibulk length")
		}
		p.want, p.spans = count, p.spans[:0]
	}
	for len(p.spans) < p.want {
		if ok, err := p.argument(b); !ok || err != nil {
			return nil, 0, err
		}
	}
	return p.end(b, p.pos)
}

// Release forgets the arguments of earlier commands, which would keep their buffer in memory.
func (p *Parser) Release() { clear(p.args[:cap(p.args)]) }

// argument takes the next argument of a command.
func (p *Parser) argument(b []byte) (ok bool, err error) {
	if p.bulk == 0 {
		if p.pos == len(b) {
			return false, nil
		}
		if b[p.pos] != '$' {
			return false, ProtocolError("expected '$', got '" + string(rune(b[p.pos])) + "'")
		}
		n, ok, err := p.length(b, p.Bulk, "too big bulk count string", "invalid bulk length")
		if !ok || err != nil {
			return false, err
		}
		if n < 0 {
			return false, ProtocolError("invalid bulk length")
		}
		p.bulk = n + 1
	}
	end := p.pos + p.bulk - 1
	if len(b) < end+2 {
		return false, nil
	}
	p.spans = append(p.spans, span{p.pos, end})
	p.pos, p.bulk = end+2, 0 // skip the CRLF without checking it, as Redis does
	return true, nil
}

// length reads a line that is a length. ok is false while its end has not come.
func (p *Parser) length(b []byte, most int, endless, invalid string) (n int, ok bool, err error) {
	line := b[p.pos:]
	if len(line) > 3 && line[2] == '\r' && int(line[1]-'0') <= min(9, most) { // fast path: most lengths have one digit
		p.pos += 4
		return int(line[1] - '0'), true, nil
	}
	end := bytes.IndexByte(line, '\r')
	if end < 0 || end+1 == len(line) {
		if len(line) > maxLine {
			return 0, false, ProtocolError(endless)
		}
		return 0, false, nil
	}
	v, valid := Int(line[1:end])
	if !valid || v > int64(most) {
		return 0, false, ProtocolError(invalid)
	}
	p.pos += end + 2
	return int(max(v, -1)), true, nil
}

// end returns the completed command and resets the parser.
func (p *Parser) end(b []byte, n int) ([][]byte, int, error) {
	args := p.args[:0]
	if p.want > 0 {
		for _, s := range p.spans {
			args = append(args, b[s.from:s.to:s.to])
		}
	}
	p.args, p.state = args, state{}
	if cap(p.spans) > keptArgs {
		p.spans, p.args = nil, nil
	}
	return args, n, nil
}

// keptArgs is the largest argument capacity that is kept between commands.
const keptArgs = 1 << 10

// Missing returns how many bytes of the current argument are not yet in b, 0 if unknown.
func (p *Parser) Missing(b []byte) int {
	if p.bulk == 0 {
		return 0
	}
	return max(p.pos+p.bulk+1-len(b), 0)
}

// inline reads a command that was typed by hand: words, quoted if need be.
func (p *Parser) inline(b []byte) ([][]byte, int, error) {
	end := bytes.IndexByte(b, '\n')
	if end < 0 {
		if len(b) > maxLine {
			return nil, 0, ProtocolError("too big inline request")
		}
		return nil, 0, nil
	}
	words, err := Split(bytes.TrimSuffix(b[:end], []byte{'\r'}))
	if err != nil {
		return nil, 0, ProtocolError("unbalanced quotes in request")
	}
	return words, end + 1, nil
}

// Int reads an integer as Redis does: no sign but "-", no leading zeros, no spaces.
func Int(b []byte) (int64, bool) {
	neg := len(b) > 0 && b[0] == '-'
	if neg {
		b = b[1:]
	}
	v, ok := Uint(b)
	switch {
	case !ok || neg && v == 0 || !neg && v > math.MaxInt64 || v > 1<<63:
		return 0, false
	case neg:
		return int64(-v), true
	}
	return int64(v), true
}

// Uint is like Int, for unsigned numbers.
func Uint(b []byte) (uint64, bool) {
	if len(b) == 0 || len(b) > 20 || b[0] == '0' && len(b) > 1 {
		return 0, false
	}
	var v uint64
	for _, c := range b {
		d := uint64(c - '0')
		if d > 9 || v > math.MaxUint64/10 || v*10 > math.MaxUint64-d {
			return 0, false
		}
		v = v*10 + d
	}
	return v, true
}

var errQuotes = errors.New("unbalanced quotes")

// Split splits a line into words. Quoted words may contain spaces, and double-quoted words also
// escapes (Redis: sdssplitargs).
func Split(line []byte) (words [][]byte, err error) {
	for i := 0; ; {
		for i < len(line) && isSpace(line[i]) {
			i++
		}
		if i == len(line) {
			return words, nil
		}
		var word []byte
		word, i, err = nextWord(line, i)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
	}
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

// nextWord reads the word at i, and returns where it ends.
func nextWord(line []byte, i int) (word []byte, end int, err error) {
	word = []byte{}
	for i < len(line) && !isSpace(line[i]) && line[i] != 0 {
		c := line[i]
		i++
		if c != '"' && c != '\'' {
			word = append(word, c)
			continue
		}
		for i < len(line) && line[i] != c {
			i, word = unescape(line, i, c, word)
		}
		if i == len(line) || i+1 < len(line) && !isSpace(line[i+1]) {
			return nil, 0, errQuotes
		}
		return word, i + 1, nil
	}
	if i < len(line) && line[i] == 0 {
		i = len(line)
	}
	return word, i, nil
}

// unescape appends the character at i of a word in quotes, and returns where the next is.
func unescape(line []byte, i int, quote byte, word []byte) (int, []byte) {
	c := line[i]
	if c != '\\' || i+1 == len(line) {
		return i + 1, append(word, c)
	}
	next := line[i+1]
	if quote == '\'' {
		if next == '\'' {
			return i + 2, append(word, '\'')
		}
		return i + 1, append(word, c)
	}
	if next == 'x' && i+3 < len(line) {
		if hi, lo := hex(line[i+2]), hex(line[i+3]); hi < 16 && lo < 16 {
			return i + 4, append(word, hi<<4|lo)
		}
	}
	if at := bytes.IndexByte([]byte("nrtba"), next); at >= 0 {
		next = "\n\r\t\b\a"[at]
	}
	return i + 2, append(word, next)
}

// hex returns the value of a hexadecimal digit, 16 for any other byte.
func hex(c byte) byte {
	switch {
	case c >= '0' && c <= '9':
		return c - '0'
	case c|0x20 >= 'a' && c|0x20 <= 'f':
		return c | 0x20 - 'a' + 10
	}
	return 16
}
