package convert

import (
	"bytes"
	"encoding/hex"
)

const (
	queuePrefix = "/queues/"
	urnPrefix   = "urn:uuid:"
)

// QueueAddress returns the address of a queue: /queues/ and its percent-encoded name.
func QueueAddress(name string) string { return string(appendQueueAddress(nil, []byte(name))) }

func appendQueueAddress(b, name []byte) []byte {
	const digits = "0123456789ABCDEF"
	b = append(b, queuePrefix...)
	for _, c := range name {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '.', c == '_', c == '~':
			b = append(b, c)
		default:
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return b
}

// appendUnescaped appends the bytes that s percent-encodes.
func appendUnescaped(b, s []byte) (_ []byte, ok bool) {
	for {
		plain, rest, escaped := bytes.Cut(s, []byte("%"))
		b = append(b, plain...)
		if len(rest) < 2 {
			return b, !escaped
		}
		var err error
		if b, err = hex.AppendDecode(b, rest[:2]); err != nil {
			return b, false
		}
		s = rest[2:]
	}
}

// appendURN appends the 16 bytes of a UUID as a URN (RFC 4122).
func appendURN(b, id []byte) []byte {
	b = append(b, urnPrefix...)
	for _, n := range [...]int{4, 2, 2, 2} {
		b, id = append(hex.AppendEncode(b, id[:n]), '-'), id[n:]
	}
	return hex.AppendEncode(b, id)
}

// parseURN reverses appendURN.
func parseURN(s []byte) (id [16]byte, ok bool) {
	s, ok = bytes.CutPrefix(s, []byte(urnPrefix))
	if !ok || len(s) != 36 {
		return id, false
	}
	rest := id[:]
	for _, n := range [...]int{4, 2, 2, 2} {
		if _, err := hex.Decode(rest, s[:2*n]); err != nil || s[2*n] != '-' {
			return id, false
		}
		rest, s = rest[n:], s[2*n+1:]
	}
	_, err := hex.Decode(rest, s)
	return id, err == nil
}
