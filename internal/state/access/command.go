package access

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Command is a command of the metadata group: one of the types of this file.
type Command interface {
	// AppendTo appends the logged form, to be read by DecodeCommand.
	AppendTo(dst []byte) []byte
	command()
}

// PutUser creates a user, or changes its password and tags. Errors: ErrInvalidUser, ErrTooMany.
type PutUser struct {
	Name    string
	Hashing Hashing
	Hash    []byte
	// Verifiers are the sorted SCRAM verifiers of the same password, or empty if only its hash
	// is known.
	Verifiers []Verifier
	// KeepHash leaves the password as it is.
	KeepHash bool
	Tags     []string
}

// PutVerifier sets a user's password from a SCRAM verifier, creating the user if needed. It
// replaces the hash and the verifier of the same mechanism. Errors: ErrInvalidUser, ErrTooMany.
type PutVerifier struct {
	User     string
	Verifier Verifier
}

// DeleteVerifier deletes a verifier. It fails with ErrUnknownUser if the user or the verifier
// does not exist.
type DeleteVerifier struct {
	User      string
	Mechanism Mechanism
}

// ReplaceVerifier is like PutVerifier, but if the user has a password hash it also removes the
// user's other verifiers, because they belong to the old password.
type ReplaceVerifier PutVerifier

// RevokeVerifier is like DeleteVerifier, but deleting the user's last verifier also removes the
// password hash.
type RevokeVerifier DeleteVerifier

// DeleteUser deletes a user. Errors: ErrUnknownUser.
type DeleteUser struct{ Name string }

// SetPermission sets a user's permission in a tenant. Errors: ErrUnknownUser,
// ErrInvalidPattern, ErrTooMany.
type SetPermission struct {
	User, Tenant           string
	Configure, Write, Read string
}

// ClearPermission removes a user's permission in a tenant. Errors: ErrUnknownUser.
type ClearPermission struct{ User, Tenant string }

// SetTopicPermission says which routing keys a user may use at an exchange. Errors:
// ErrUnknownUser, ErrInvalidPattern, ErrTooMany.
type SetTopicPermission struct {
	User, Tenant, Exchange string
	Write, Read            string
}

// ClearTopicPermission removes a user's topic permission for one exchange, or for all of the
// tenant's exchanges if Exchange is "". Errors: ErrUnknownUser.
type ClearTopicPermission struct{ User, Tenant, Exchange string }

// PutRules adds rules and keeps existing ones. On an error (ErrInvalidRule, ErrInvalidPattern,
// ErrTooMany) no rule is added.
type PutRules struct{ Rules []Rule }

// DeleteRules deletes the given rules, ignoring unknown ones. If a rule is derived from a
// permission's right (configure, write or read), that right is cleared, and the other rules
// derived from it become stored rules.
type DeleteRules struct{ Rules []Rule }

// PutExtendedRules is PutRules for every ACL of Kafka that passes Rule.Check.
type PutExtendedRules struct{ Rules []Rule }

// PutExchangeRules is PutExtendedRules that also accepts rules for exchanges.
// The commands that delete rules accept every type.
type PutExchangeRules struct{ Rules []Rule }

// DeleteExtendedRules is DeleteRules for rules that may have a PrincipalType.
type DeleteExtendedRules struct{ Rules []Rule }

// PutAccessKey creates an access key, or replaces the key with the same id. Errors:
// ErrInvalidUser, ErrUnknownUser, ErrTooMany.
type PutAccessKey struct{ AccessKey }

// DeleteAccessKey deletes an access key. Errors: ErrUnknownKey.
type DeleteAccessKey struct{ ID string }

// PutToken adds a token. Errors: ErrInvalidUser, ErrUnknownUser, ErrTooMany.
type PutToken struct{ Token }

// DeleteToken deletes a token. Errors: ErrUnknownToken.
type DeleteToken struct{ ID string }

// ChangeQuota changes the quota for a user, a client or an address. Errors: ErrInvalidQuota,
// ErrTooMany.
type ChangeQuota struct {
	For     []Subject // ordered by kind
	Changes []LimitChange
}

func (*PutUser) command()              {}
func (*PutAccessKey) command()         {}
func (*DeleteAccessKey) command()      {}
func (*PutToken) command()             {}
func (*DeleteToken) command()          {}
func (*ChangeQuota) command()          {}
func (*PutVerifier) command()          {}
func (*DeleteVerifier) command()       {}
func (*ReplaceVerifier) command()      {}
func (*RevokeVerifier) command()       {}
func (*PutRules) command()             {}
func (*DeleteRules) command()          {}
func (*PutExtendedRules) command()     {}
func (*PutExchangeRules) command()     {}
func (*DeleteExtendedRules) command()  {}
func (*DeleteUser) command()           {}
func (*SetPermission) command()        {}
func (*ClearPermission) command()      {}
func (*SetTopicPermission) command()   {}
func (*ClearTopicPermission) command() {}

// The first byte of a logged command. They are part of the log's format: never
// change one, and give a new form a new number.
const (
	kindPutUser              = 1
	kindDeleteUser           = 2
	kindSetPermission        = 3
	kindClearPermission      = 4
	kindSetTopicPermission   = 5
	kindClearTopicPermission = 6
	kindPutUserVerifiers     = 7 // PutUser with verifiers
	kindPutVerifier          = 8
	kindDeleteVerifier       = 9
	kindPutRules             = 10
	kindDeleteRules          = 11
	kindPutAccessKey         = 12
	kindDeleteAccessKey      = 13
	kindChangeQuota          = 14
	kindPutToken             = 15
	kindDeleteToken          = 16
	kindPutExtendedRules     = 17
	kindDeleteExtendedRules  = 18
	kindReplaceVerifier      = 19
	kindRevokeVerifier       = 20
	kindPutExchangeRules     = 21
)

func appendTexts(dst []byte, kind byte, texts ...string) []byte {
	dst = append(dst, kind)
	for _, t := range texts {
		dst = codec.AppendBytes(dst, t)
	}
	return dst
}

// AppendTo implements Command.
func (c *PutUser) AppendTo(dst []byte) []byte {
	kind := byte(kindPutUser)
	if len(c.Verifiers) > 0 {
		kind = kindPutUserVerifiers
	}
	dst = append(appendTexts(dst, kind, c.Name), byte(c.Hashing))
	dst = codec.AppendBool(codec.AppendBytes(dst, c.Hash), c.KeepHash)
	dst = appendTags(dst, c.Tags)
	if len(c.Verifiers) > 0 {
		dst = appendVerifiers(dst, c.Verifiers)
	}
	return dst
}

// AppendTo implements Command.
func (c *PutVerifier) AppendTo(dst []byte) []byte {
	return appendVerifier(appendTexts(dst, kindPutVerifier, c.User), &c.Verifier)
}

// AppendTo implements Command.
func (c *DeleteVerifier) AppendTo(dst []byte) []byte {
	return append(appendTexts(dst, kindDeleteVerifier, c.User), byte(c.Mechanism))
}

// AppendTo implements Command.
func (c *ReplaceVerifier) AppendTo(dst []byte) []byte {
	return appendVerifier(appendTexts(dst, kindReplaceVerifier, c.User), &c.Verifier)
}

// AppendTo implements Command.
func (c *RevokeVerifier) AppendTo(dst []byte) []byte {
	return append(appendTexts(dst, kindRevokeVerifier, c.User), byte(c.Mechanism))
}

// AppendTo implements Command.
func (c *PutRules) AppendTo(dst []byte) []byte {
	return appendRules(append(dst, kindPutRules), c.Rules, false)
}

// AppendTo implements Command.
func (c *PutAccessKey) AppendTo(dst []byte) []byte {
	return appendAccessKey(appendTexts(dst, kindPutAccessKey, c.ID), &c.AccessKey)
}

// AppendTo implements Command.
func (c *DeleteAccessKey) AppendTo(dst []byte) []byte {
	return appendTexts(dst, kindDeleteAccessKey, c.ID)
}

// AppendTo implements Command.
func (c *PutToken) AppendTo(dst []byte) []byte {
	return appendToken(appendTexts(dst, kindPutToken, c.ID), &c.Token)
}

// AppendTo implements Command.
func (c *DeleteToken) AppendTo(dst []byte) []byte { return appendTexts(dst, kindDeleteToken, c.ID) }

// AppendTo implements Command.
func (c *ChangeQuota) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(appendSubjects(append(dst, kindChangeQuota), c.For), uint(len(c.Changes)))
	for _, x := range c.Changes {
		dst = codec.AppendBool(codec.AppendUvarint(codec.AppendBytes(dst, x.Name), math.Float64bits(x.Value)), x.Remove)
	}
	return dst
}

// AppendTo implements Command.
func (c *DeleteRules) AppendTo(dst []byte) []byte {
	return appendRules(append(dst, kindDeleteRules), c.Rules, false)
}

// AppendTo implements Command.
func (c *PutExtendedRules) AppendTo(dst []byte) []byte {
	return appendRules(append(dst, kindPutExtendedRules), c.Rules, true)
}

// AppendTo implements Command.
func (c *PutExchangeRules) AppendTo(dst []byte) []byte {
	return appendRules(append(dst, kindPutExchangeRules), c.Rules, true)
}

// AppendTo implements Command.
func (c *DeleteExtendedRules) AppendTo(dst []byte) []byte {
	return appendRules(append(dst, kindDeleteExtendedRules), c.Rules, true)
}

// AppendTo implements Command.
func (c *DeleteUser) AppendTo(dst []byte) []byte { return appendTexts(dst, kindDeleteUser, c.Name) }

// AppendTo implements Command.
func (c *SetPermission) AppendTo(dst []byte) []byte {
	return appendTexts(dst, kindSetPermission, c.User, c.Tenant, c.Configure, c.Write, c.Read)
}

// AppendTo implements Command.
func (c *ClearPermission) AppendTo(dst []byte) []byte {
	return appendTexts(dst, kindClearPermission, c.User, c.Tenant)
}

// AppendTo implements Command.
func (c *SetTopicPermission) AppendTo(dst []byte) []byte {
	return appendTexts(dst, kindSetTopicPermission, c.User, c.Tenant, c.Exchange, c.Write, c.Read)
}

// AppendTo implements Command.
func (c *ClearTopicPermission) AppendTo(dst []byte) []byte {
	return appendTexts(dst, kindClearTopicPermission, c.User, c.Tenant, c.Exchange)
}

// DecodeCommand decodes a command written by AppendTo, without validating its fields: Apply
// rejects invalid client input identically on every replica, and such input must not look like
// log corruption. It does not retain b.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var cmd Command
	switch kind := r.Byte(); kind {
	case kindPutUser, kindPutUserVerifiers:
		c := &PutUser{Name: readText(&r), Hashing: Hashing(r.Byte()), Hash: readHash(&r), KeepHash: r.Bool()}
		c.Tags = readTags(&r)
		if kind == kindPutUserVerifiers {
			c.Verifiers = readVerifiers(&r)
		}
		cmd = c
	case kindPutVerifier:
		cmd = &PutVerifier{readText(&r), readVerifier(&r)}
	case kindDeleteVerifier:
		cmd = &DeleteVerifier{readText(&r), Mechanism(r.Byte())}
	case kindReplaceVerifier:
		cmd = &ReplaceVerifier{readText(&r), readVerifier(&r)}
	case kindRevokeVerifier:
		cmd = &RevokeVerifier{readText(&r), Mechanism(r.Byte())}
	case kindPutRules:
		cmd = &PutRules{readRules(&r, false)}
	case kindPutExtendedRules:
		cmd = &PutExtendedRules{readRules(&r, true)}
	case kindPutExchangeRules:
		cmd = &PutExchangeRules{readRules(&r, true)}
	case kindDeleteExtendedRules:
		cmd = &DeleteExtendedRules{readRules(&r, true)}
	case kindPutAccessKey:
		cmd = &PutAccessKey{readAccessKey(&r, readText(&r))}
	case kindDeleteAccessKey:
		cmd = &DeleteAccessKey{readText(&r)}
	case kindPutToken:
		cmd = &PutToken{readToken(&r, readText(&r))}
	case kindDeleteToken:
		cmd = &DeleteToken{readText(&r)}
	case kindChangeQuota:
		c := &ChangeQuota{For: readSubjects(&r)}
		for range r.Count(math.MaxInt32, 3) {
			c.Changes = append(c.Changes, LimitChange{readText(&r), math.Float64frombits(r.Uvarint(math.MaxUint64)), r.Bool()})
		}
		cmd = c
	case kindDeleteRules:
		cmd = &DeleteRules{readRules(&r, false)}
	case kindDeleteUser:
		cmd = &DeleteUser{readText(&r)}
	case kindSetPermission:
		cmd = &SetPermission{readText(&r), readText(&r), readText(&r), readText(&r), readText(&r)}
	case kindClearPermission:
		cmd = &ClearPermission{readText(&r), readText(&r)}
	case kindSetTopicPermission:
		cmd = &SetTopicPermission{readText(&r), readText(&r), readText(&r), readText(&r), readText(&r)}
	case kindClearTopicPermission:
		cmd = &ClearTopicPermission{readText(&r), readText(&r), readText(&r)}
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about users: %w", err)
	}
	return cmd, nil
}
