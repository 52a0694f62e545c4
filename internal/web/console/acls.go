package console

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// aclRow is an ACL. A derived ACL comes from a permission, and is changed on the Users page.
type aclRow struct {
	apitypes.Rule
	Derived bool
}

// Who returns the principal, with its type unless it is a user.
func (r *aclRow) Who() string {
	if r.PrincipalType == "" {
		return r.Principal
	}
	return r.PrincipalType + ":" + r.Principal
}

// Fields returns the form fields with which the ACL is changed or deleted.
func (r *aclRow) Fields() map[string]string {
	return map[string]string{
		"title": "Change the ACL", "old": encodeField(r.Rule), "principal": r.Principal, "permission": r.Permission, "operation": r.Operation,
		"resource": r.Resource, "pattern": r.Pattern, "name": r.Name, "host": r.Host, "summary": r.summary(),
	}
}

func (r *aclRow) summary() string {
	return strings.Join([]string{r.Permission, r.Who(), r.Operation, "on", r.Resource, r.Pattern, r.Name, "from", r.Host}, " ")
}

type aclsPage struct {
	table[*aclRow]
	Stored, Denials int
}

func acls(q *request) (*view, error) {
	stored, err := accesscontrol.For(q.ops).Rules(false)
	if err != nil {
		return nil, err
	}
	all, err := accesscontrol.For(q.ops).Rules(true)
	if err != nil {
		return nil, err
	}
	p, isStored := &aclsPage{Stored: len(stored)}, map[apitypes.Rule]bool{}
	for _, r := range stored {
		isStored[r] = true
		if r.Permission == "deny" {
			p.Denials++
		}
	}
	var rows, derived []*aclRow
	for _, r := range all {
		if isStored[r] {
			rows = append(rows, &aclRow{Rule: r})
		} else {
			derived = append(derived, &aclRow{Rule: r, Derived: true})
		}
	}
	p.table = arrange(q, slices.Concat(rows, derived), columns[*aclRow]{
		"source":     func(*aclRow, *aclRow) int { return 0 }, // keeps the stored ACLs first
		"user":       func(a, b *aclRow) int { return compareNames(a.Who(), b.Who()) },
		"permission": func(a, b *aclRow) int { return cmp.Compare(b.Permission, a.Permission) },
		"name":       func(a, b *aclRow) int { return compareNames(a.Name, b.Name) },
	}, "source", (*aclRow).summary)
	return &view{page: "acls", Title: "ACLs", Data: p}, nil
}

// putACL adds an ACL, or replaces the one in the field "old".
func putACL(q *request) (*view, error) {
	r := apitypes.Rule{
		Principal: q.PostFormValue("principal"), Permission: q.PostFormValue("permission"), Operation: q.PostFormValue("operation"),
		Resource: q.PostFormValue("resource"), Pattern: q.PostFormValue("pattern"), Name: q.PostFormValue("name"),
		Host: strings.TrimSpace(q.PostFormValue("host")),
	}
	if q.PostFormValue("old") == "" {
		if err := accesscontrol.For(q.ops).AddRules(q.Context(), []apitypes.Rule{r}); err != nil {
			return nil, err
		}
		return q.doneWithACL(r, "added")
	}
	old, err := decodeField[apitypes.Rule](q, "old")
	if err == nil {
		err = accesscontrol.For(q.ops).ReplaceRule(q.Context(), old, r)
	}
	if err != nil {
		return nil, err
	}
	return q.doneWithACL(r, "changed")
}

// doneWithACL reports a stored ACL, with its warnings.
func (q *request) doneWithACL(r apitypes.Rule, did string) (*view, error) {
	warnings, _ := accesscontrol.For(q.ops).RuleWarnings([]apitypes.Rule{r}) // it fails only if the ACL has taken the user's own rights
	return q.done("acls", nil, "%s", strings.Join(append([]string{"The ACL for " + r.Principal + " was " + did + "."}, warnings...), " "))
}

func deleteACL(q *request) (*view, error) {
	old, err := decodeField[apitypes.Rule](q, "old")
	if err == nil {
		err = accesscontrol.For(q.ops).RemoveRules(q.Context(), []apitypes.Rule{old})
	}
	if err != nil {
		return nil, err
	}
	return q.done("acls", nil, "The ACL for %s was deleted.", old.Principal)
}

// encodeField returns the value of a hidden form field that identifies an object without a name.
func encodeField(v any) string {
	text, _ := json.Marshal(v) // the callers' types hold only strings
	return string(text)
}

// decodeField parses a form field that encodeField has filled.
func decodeField[T any](q *request, name string) (v T, err error) {
	if err := json.Unmarshal([]byte(q.PostFormValue(name)), &v); err != nil {
		return v, wrong("the field %s: %w", name, err)
	}
	return v, nil
}
