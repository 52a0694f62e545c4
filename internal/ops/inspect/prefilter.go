package inspect

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Most bytes match nothing. An anchor rules them out in one pass without a copy: single values, or
// whole batches.

// anchor is a part of a text that all bytes which contain the text have literally, apart from case,
// unless they have an escape of an ASCII character. It is in lower case, and may be empty.
type anchor []byte

// anchorOf returns the longest anchor of a text in lower case.
func anchorOf(lower []byte) (longest anchor) {
	// JSON has short escapes for some characters, and i and k have upper cases beyond ASCII.
	unfit := func(r rune) bool { return r < ' ' || r >= utf8.RuneSelf || strings.ContainsRune(`"\/ik`, r) }
	for run := range bytes.FieldsFuncSeq(lower, unfit) {
		if len(run) > len(longest) {
			longest = run
		}
	}
	return longest
}

// mayBeIn returns false only if b cannot contain the anchor's text.
func (a anchor) mayBeIn(b []byte) bool { return len(a) == 0 || a.isIn(b) || hasASCIIEscape(b) }

// isIn reports whether b contains the anchor if bit 0x20, the case of a letter, is ignored. It
// compares the anchor's first and last byte at 32 positions at once.
func (a anchor) isIn(b []byte) bool {
	const step, ones, high, compared = 32, 0x0101010101010101, 0x8080808080808080, 0x5f5f5f5f5f5f5f5f
	if len(b) < len(a) {
		return false
	}
	first, last, ends := uint64(a[0])*ones, uint64(a[len(a)-1])*ones, b[len(a)-1:]
	// ruledOut sets the high bit of a byte for each of eight positions that lacks one of the two bytes.
	ruledOut := func(starts, ends []byte) uint64 {
		return ((binary.LittleEndian.Uint64(starts)^first)|(binary.LittleEndian.Uint64(ends)^last))&compared + (high - ones)
	}
	at := 0
	for {
		// This loop has no call, so that its values stay in registers.
		for ; at <= len(ends)-step; at += step {
			s, e := (*[step]byte)(b[at:at+step]), (*[step]byte)(ends[at:at+step])
			if ruledOut(s[:], e[:])&ruledOut(s[8:], e[8:])&ruledOut(s[16:], e[16:])&ruledOut(s[24:], e[24:])&high != high {
				break
			}
		}
		if a.startsWithin(b[at:], min(step, len(ends)-at)) {
			return true
		}
		at += step
		if at >= len(ends) {
			return false
		}
	}
}

// startsWithin is isIn for the first n positions of b.
func (a anchor) startsWithin(b []byte, n int) bool {
	for at := range n {
		i := 0
		for i < len(a) && (b[at+i]^a[i])&^0x20 == 0 {
			i++
		}
		if i == len(a) {
			return true
		}
	}
	return false
}

// hasASCIIEscape reports whether b may have an escape from \u0020 to \u007f.
func hasASCIIEscape(b []byte) bool {
	for {
		at := bytes.IndexByte(b, '\\')
		if at < 0 {
			return false
		}
		b = b[at+1:]
		if len(b) > 3 && string(b[:3]) == "u00" && '2' <= b[3] && b[3] <= '7' {
			return true
		}
	}
}

// anchor returns the longest anchor that the stored form of every match has, unless it has a schema or a compressed value.
// bySQSID says whether records can match by their SQS ids, which are not stored.
func (q *Query) anchor(bySQSID bool) (longest anchor) {
	texts := []string{q.Key}
	if _, isID := parseSQSID(q.ID); !isID || !bySQSID {
		texts = append(texts, q.ID)
	}
	if _, isID := parseSQSID(q.Text); !isID || !bySQSID {
		for _, t := range terms(q.Text) { // an anchor has no quote, so both forms of a term have it
			switch {
			case strings.HasPrefix(t.word, "$"): // numbers are compared by value
			case t.ignoresValue():
				_, text, _ := strings.Cut(t.typed, ":")
				texts = append(texts, text)
			default:
				texts = append(texts, t.typed)
			}
		}
	}
	for _, text := range texts {
		if a := anchorOf(toLower(nil, []byte(text))); len(a) > len(longest) {
			longest = a
		}
	}
	return longest
}

// hasSchemas reports whether any record of a tenant may have a schema.
func hasSchemas(b *broker.Broker, tenant string) bool {
	attached := func(p metadata.Parameter) bool {
		return p.Component == schema.Component && shard.TenantKey(p.Tenant) == shard.TenantKey(tenant)
	}
	return len(b.Registry.Tenant(tenant).Local().Subjects(subject.Name{Context: subject.AnyContext})) > 0 ||
		slices.ContainsFunc(b.Metadata.Parameters(), attached)
}
