package access

import (
	"bytes"
	"fmt"
	"math"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// Freeze captures the current state for a checkpoint.
func (s *State) Freeze() { page.Freeze(s.pages) }

// The kinds of pages, which are part of the checkpoint's format.
const (
	pageRoot       = 'r' // marks a checkpoint that includes the users
	pageUser       = 'u' // a user, by name
	pageRules      = 'a' // the rules of a principal, by name
	pageTypedRules = 'p' // the rules of a principal that is no user, by type:name
	pageAccessKey  = 'k' // an access key, by id
	pageToken      = 't' // a token, by id
	pageQuota      = 'q' // a quota, by its subjects
)

// pageKey identifies a page by its kind and the name of its object.
type pageKey struct {
	kind byte
	name string
}

// rulesPage returns the page that has a principal's rules.
func rulesPage(of principal) pageKey {
	if of.kind == "" {
		return pageKey{pageRules, of.name}
	}
	return pageKey{pageTypedRules, of.kind + ":" + of.name}
}

// principal is the inverse of rulesPage.
func (k pageKey) principal() principal {
	if k.kind == pageRules {
		return principal{name: k.name}
	}
	kind, name, _ := strings.Cut(k.name, ":")
	return principal{kind, name}
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k pageKey, value []byte) { emit(append([]byte{k.kind}, k.name...), value) }) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	switch k.kind {
	case pageUser:
		return encodeUser(dst, s.snapshot.User(k.name))
	case pageRules, pageTypedRules:
		list := s.snapshot.storedRules(k.principal())
		dst = codec.AppendUvarint(append(dst, pageVersion), uint(len(list)))
		for i := range list {
			dst = appendRule(dst, &list[i])
		}
		return dst, len(list) > 0
	case pageAccessKey:
		key := s.snapshot.AccessKey(k.name)
		if key == nil {
			return dst, false
		}
		return appendAccessKey(append(dst, pageVersion), key), true
	case pageToken:
		t := s.snapshot.token(k.name)
		if t == nil {
			return dst, false
		}
		return appendToken(append(dst, pageVersion), t), true
	case pageQuota:
		q, ok := immutable.Get(s.snapshot.quotas, hashOf(k.name), k.name)
		if !ok {
			return dst, false
		}
		return encodeQuota(dst, q), true
	default:
		return append(dst, pageVersion), true
	}
}

func encodeUser(dst []byte, u *User) ([]byte, bool) {
	if u == nil {
		return dst, false
	}
	version := byte(pageVersion)
	if len(u.Verifiers) > 0 {
		version = verifiersVersion
	}
	dst = append(dst, version)
	dst = codec.AppendBytes(append(dst, byte(u.Hashing)), u.Hash)
	dst = appendTags(dst, u.Tags)
	dst = codec.AppendUvarint(dst, uint(len(u.Permissions)))
	for i := range u.Permissions {
		p := &u.Permissions[i]
		for _, text := range [...]string{p.Tenant, p.Configure.text, p.Write.text, p.Read.text} {
			dst = codec.AppendBytes(dst, text)
		}
	}
	dst = codec.AppendUvarint(dst, uint(len(u.Topics)))
	for i := range u.Topics {
		p := &u.Topics[i]
		for _, text := range [...]string{p.Tenant, p.Exchange, p.Write.text, p.Read.text} {
			dst = codec.AppendBytes(dst, text)
		}
	}
	if version == verifiersVersion {
		dst = appendVerifiers(dst, u.Verifiers)
	}
	return dst, true
}

// RestorePage loads one checkpoint page into a new state. Pages may come in any order. Key and
// value are not retained.
func (s *State) RestorePage(key, value []byte) error {
	if !s.stored {
		s.stored = true
		s.snapshot = &Snapshot{}
	}
	r := codec.NewReader(value)
	version := r.Byte()
	if version != pageVersion && !(version == verifiersVersion && len(key) > 0 && key[0] == pageUser) {
		r.Fail("a page of version %d", version)
	}
	switch name := string(key[min(1, len(key)):]); {
	case bytes.Equal(key, []byte{pageRoot}):
	case name != "" && key[0] == pageUser:
		if u := readUser(&r, name, version); r.Err() == nil {
			s.snapshot = s.snapshot.with(u.Name, u)
		}
	case name != "" && (key[0] == pageRules || key[0] == pageTypedRules):
		of := pageKey{key[0], name}.principal()
		if list := readRulesOf(&r, of); r.Err() == nil {
			s.snapshot = s.snapshot.withRules(of, s.filter(list, false), true)
		}
	case name != "" && key[0] == pageAccessKey:
		k := readAccessKey(&r, name)
		if err := k.check(); err != nil {
			r.Fail("access key %q: %v", name, err)
		} else if r.Err() == nil {
			next := *s.snapshot
			next.keys = replaced(s.snapshot.keys, name, &k, true)
			s.snapshot = &next
		}
	case name != "" && key[0] == pageToken:
		t := readToken(&r, name)
		if err := t.check(); err != nil {
			r.Fail("token %q: %v", name, err)
		} else if r.Err() == nil {
			s.snapshot = s.snapshot.withToken(name, &t)
		}
	case name != "" && key[0] == pageQuota:
		if q := readQuota(&r, name); r.Err() == nil {
			s.snapshot = s.snapshot.withQuota(name, q)
		}
	default:
		r.Fail("the key is that of no page")
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %q of users: %w", key, err)
	}
	return nil
}

func readUser(r *codec.Reader, name string, version byte) *User {
	u := &User{Name: name, Hashing: Hashing(r.Byte()), Hash: append([]byte(nil), r.Bytes(maxHashLen)...), Tags: readTags(r)}
	var err error
	for range r.Count(MaxPermissions, 4) {
		p := Permission{Tenant: readText(r)}
		if err == nil {
			err = compile(&p.Configure, readText(r), &p.Write, readText(r), &p.Read, readText(r))
		}
		u.Permissions = append(u.Permissions, p)
	}
	for range r.Count(MaxPermissions, 4) {
		p := TopicPermission{Tenant: readText(r), Exchange: readText(r)}
		var nothing Pattern
		if err == nil {
			err = compile(&p.Write, readText(r), &p.Read, readText(r), &nothing, "")
		}
		p.Write, p.Read = p.Write.forUser(name, p.Tenant), p.Read.forUser(name, p.Tenant)
		u.Topics = append(u.Topics, p)
	}
	if version == verifiersVersion {
		u.Verifiers = readVerifiers(r)
	}
	if err == nil {
		err = u.check()
	}
	if err != nil {
		r.Fail("user %q: %v", name, err)
	}
	return u
}

func encodeQuota(dst []byte, q *Quota) []byte {
	dst = codec.AppendUvarint(appendSubjects(append(dst, pageVersion), q.For), uint(len(q.Limits)))
	for _, l := range q.Limits {
		dst = codec.AppendUvarint(codec.AppendBytes(dst, l.Name), math.Float64bits(l.Value))
	}
	return dst
}

func readQuota(r *codec.Reader, key string) *Quota {
	q := &Quota{For: readSubjects(r)}
	var changes []LimitChange
	for range r.Count(math.MaxInt32, 2) {
		l := Limit{readText(r), math.Float64frombits(r.Uvarint(math.MaxUint64))}
		q.Limits, changes = append(q.Limits, l), append(changes, LimitChange{Name: l.Name, Value: l.Value})
	}
	if err := CheckQuota(q.For, changes); err != nil || len(changes) == 0 || quotaKey(q.For) != key {
		r.Fail("the quota %q: %v", key, err)
	}
	return q
}

// readRulesOf decodes the page with a principal's rules. It enforces neither MaxRules nor
// MaxNameLen, because DeleteRules can turn a permission into stored rules that exceed both
// limits.
func readRulesOf(r *codec.Reader, of principal) []Rule {
	var list []Rule
	for range r.Count(math.MaxInt32, 6) {
		x := readRule(r, of)
		short := x
		if x.Matching != ByRegex && len(x.Name) > MaxNameLen {
			short.Name = Any
		}
		if err := short.Check(); err != nil && short.checkBasic() != nil {
			r.Fail("a rule of %q: %v", of.name, err)
		}
		if len(list) > 0 && list[len(list)-1].Compare(x) >= 0 {
			r.Fail("the rules of %q are out of order", of.name)
		}
		list = append(list, x)
	}
	return list
}

// Restored ends a restore.
func (s *State) Restored() error { return nil }

// KeepLogins decides which logins remain valid after a restore. Its argument is the snapshot
// from before the restore, or nil. Call it before the restored Snapshot is shared.
//
// A checkpoint does not say whether a user was deleted and created again in the log entries
// that it replaces. Credentials are salted, so a user whose credentials are unchanged keeps its
// logins, and the clients of any other user must log in again.
func (s *State) KeepLogins(before *Snapshot) {
	for _, u := range s.snapshot.Users() {
		u.incarnation = new(incarnation)
		if before == nil {
			continue
		}
		if old := before.User(u.Name); old != nil && old.SamePassword(u) {
			u.incarnation = old.incarnation
		}
	}
}
