package access

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// The parts that commands and pages have in common.

func appendTags(dst []byte, tags []string) []byte {
	dst = codec.AppendUvarint(dst, uint(len(tags)))
	for _, t := range tags {
		dst = codec.AppendBytes(dst, t)
	}
	return dst
}

// readText reads a string of any length that the input holds.
func readText(r *codec.Reader) string { return r.String(math.MaxInt32) }

func readHash(r *codec.Reader) []byte { return append([]byte(nil), r.Bytes(math.MaxInt32)...) }

func readTags(r *codec.Reader) []string {
	var tags []string
	for range r.Count(math.MaxInt32, 1) {
		tags = append(tags, readText(r))
	}
	return tags
}

func appendVerifier(dst []byte, v *Verifier) []byte {
	dst = codec.AppendUvarint(append(dst, byte(v.Mechanism)), uint(v.Iterations))
	for _, b := range [...][]byte{v.Salt, v.StoredKey, v.ServerKey} {
		dst = codec.AppendBytes(dst, b)
	}
	return dst
}

func readVerifier(r *codec.Reader) Verifier {
	return Verifier{Mechanism(r.Byte()), int(r.Uvarint(math.MaxInt32)), readHash(r), readHash(r), readHash(r)}
}

func appendVerifiers(dst []byte, list []Verifier) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for i := range list {
		dst = appendVerifier(dst, &list[i])
	}
	return dst
}

func readVerifiers(r *codec.Reader) []Verifier {
	var list []Verifier
	for range r.Count(math.MaxInt32, 5) {
		list = append(list, readVerifier(r))
	}
	return list
}

// appendRules appends rules, each with its principal and, if typed, the principal's type.
func appendRules(dst []byte, list []Rule, typed bool) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for i := range list {
		if typed {
			dst = codec.AppendBytes(dst, list[i].PrincipalType)
		}
		dst = appendRule(codec.AppendBytes(dst, list[i].Principal), &list[i])
	}
	return dst
}

func readRules(r *codec.Reader, typed bool) []Rule {
	var list []Rule
	for range r.Count(math.MaxInt32, 7) {
		var of principal
		if typed {
			of.kind = readText(r)
		}
		of.name = readText(r)
		list = append(list, readRule(r, of))
	}
	return list
}

// appendRule appends a rule without its principal.
func appendRule(dst []byte, x *Rule) []byte {
	dst = codec.AppendBytes(append(dst, byte(x.Type), byte(x.Matching)), x.Name)
	return codec.AppendBytes(codec.AppendBool(append(dst, byte(x.Operation)), x.Deny), x.Host)
}

func readRule(r *codec.Reader, of principal) Rule {
	return Rule{of.kind, of.name, Type(r.Byte()), Matching(r.Byte()), readText(r), Operation(r.Byte()), r.Bool(), readText(r)}
}

// appendAccessKey appends an access key without its id.
func appendAccessKey(dst []byte, k *AccessKey) []byte {
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, k.User), k.Tenant), k.Sealed)
	return codec.AppendVarint(dst, k.Created)
}

func readAccessKey(r *codec.Reader, id string) AccessKey {
	return AccessKey{id, readText(r), readText(r), readHash(r), r.Varint(math.MinInt64, math.MaxInt64)}
}

func appendSubjects(dst []byte, list []Subject) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for _, s := range list {
		dst = codec.AppendBool(codec.AppendBytes(codec.AppendBytes(dst, s.Kind), s.Name), s.Default)
	}
	return dst
}

func readSubjects(r *codec.Reader) []Subject {
	var list []Subject
	for range r.Count(math.MaxInt32, 3) {
		list = append(list, Subject{readText(r), readText(r), r.Bool()})
	}
	return list
}
