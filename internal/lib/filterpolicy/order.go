package filterpolicy

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// order is a way to sort scalars so that those which an operator accepts are adjacent.
type order uint8

const (
	byValue   order = iota // exact values, prefix, numeric, exists
	bySuffix               // suffix
	byFolding              // equals-ignore-case
	byAddress              // cidr
	numOrders
)

// sortKey returns a scalar's place in the order. Its first byte is the scalar's kind.
func (o order) sortKey(s scalar) string {
	key := append(make([]byte, 0, 64), byte(s.kind))
	switch {
	case s.kind == number:
		bits := math.Float64bits(math.Abs(s.units)) | 1<<63
		if s.units < 0 {
			bits = ^bits
		}
		key = binary.BigEndian.AppendUint64(key, bits)
	case o == byFolding:
		key = append(key, strings.Map(foldRune, s.text)...)
	case o == byAddress:
		address := parseAddress(s.text)
		key = append(append(key, byte(address.BitLen())), address.AsSlice()...)
	default:
		key = append(key, s.text...)
		if o == bySuffix {
			slices.Reverse(key[1:])
		}
	}
	return string(key)
}

// foldRune returns the smallest rune that equals r if case is ignored.
func foldRune(r rune) rune {
	for unicode.SimpleFold(r) > r {
		r = unicode.SimpleFold(r)
	}
	return unicode.SimpleFold(r)
}

// parseAddress returns the zero address, which no network contains, unless s is an IP address
// without a zone.
func parseAddress(s string) (address netip.Addr) {
	if len(s) <= len("ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255") && !strings.Contains(s, "%") {
		address, _ = netip.ParseAddr(s)
	}
	return address
}

// span is the sort keys in [from, to).
type span struct{ from, to string }

// afterAll is greater than every sort key.
const afterAll = "\xff"

// region is a set of scalars that binary searches can find.
type region struct {
	order order
	spans []span
}

// everything contains all scalars.
var everything = region{byValue, []span{{"", afterAll}}}

// between returns the scalars from first to last, inclusive.
func (o order) between(first, last scalar) region {
	return region{o, []span{{o.sortKey(first), o.sortKey(last) + "\x00"}}}
}

// extending returns the strings whose sort keys start with that of s, which must be UTF-8.
func (o order) extending(s string) region {
	from := o.sortKey(scalar{kind: text, text: s})
	to := []byte(from)
	to[len(to)-1]++ // UTF-8 has no byte 0xff
	return region{o, []span{{from, string(to)}}}
}

// addressesIn returns the strings that are addresses of a network.
func addressesIn(network netip.Prefix) region {
	first := network.Masked().Addr()
	bytes := first.AsSlice()
	for bit := network.Bits(); bit < first.BitLen(); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return byAddress.between(scalar{kind: text, text: first.String()}, scalar{kind: text, text: last.String()})
}

// outside returns the scalars that are in none of the spans, which it sorts.
func (o order) outside(spans []span) region {
	slices.SortFunc(spans, func(a, b span) int { return strings.Compare(a.from, b.from) })
	var gaps []span
	from := ""
	for _, s := range spans {
		if from < s.from {
			gaps = append(gaps, span{from, s.from})
		}
		from = max(from, s.to)
	}
	return region{o, append(gaps, span{from, afterAll})}
}
