package console

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// policyRow is a row of the list of policies, and the data of the form that changes it.
type policyRow struct {
	Name       string   `json:"name"`
	Pattern    string   `json:"pattern"`
	ApplyTo    string   `json:"applyTo"`
	Priority   int32    `json:"priority"`
	Kind       string   `json:"kind"`       // "policy" or operatorPolicy
	Definition string   `json:"definition"` // a JSON object
	Shown      string   `json:"shown"`      // kind and name; empty for a new policy
	Warnings   []string `json:"-"`
}

const operatorPolicy = "operator policy"

type policiesPage struct {
	Rows  []policyRow
	Blank policyRow
}

func policiesView(q *request) (*view, error) {
	p := &policiesPage{Blank: policyRow{ApplyTo: "queues", Kind: "policy", Definition: `{"max-length": 100000}`}}
	for _, kind := range []string{"policy", operatorPolicy} {
		policies, err := q.ops.Policies(q.Context(), kind == operatorPolicy)
		if err != nil {
			return nil, err
		}
		for _, x := range policies {
			definition, err := json.Marshal(x.Definition)
			if err != nil {
				return nil, fmt.Errorf("encoding policy %s: %w", x.Name, err)
			}
			p.Rows = append(p.Rows, policyRow{x.Name, x.Pattern, x.ApplyTo, x.Priority, kind, string(definition), kind + ":" + x.Name, x.Warnings})
		}
	}
	return &view{page: "policies", Title: "Policies", Data: p}, nil
}

func putPolicy(q *request) (*view, error) {
	name := q.FormValue("name")
	priority, err := q.number("priority", 0, math.MinInt32, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	p := &apitypes.Policy{Pattern: q.FormValue("pattern"), ApplyTo: q.FormValue("apply-to"), Priority: int32(priority)}
	if err := json.Unmarshal([]byte(q.FormValue("definition")), &p.Definition); err != nil {
		return nil, wrong("the definition is not a JSON object: %w", err)
	}
	kind := q.FormValue("kind")
	existing, err := q.ops.Policies(q.Context(), kind == operatorPolicy)
	if err != nil {
		return nil, err
	}
	if q.replacesUnseen(kind+":"+name) && slices.ContainsFunc(existing, func(x apitypes.Policy) bool { return x.Name == name }) {
		return nil, ops.Errorf(ops.Conflict, "the policy %s exists already: choose another name, or press Change in its row", name)
	}
	if _, err := q.ops.PutPolicy(q.Context(), name, kind == operatorPolicy, p); err != nil {
		return nil, err
	}
	return q.done("policies", nil, "The policy %s was set.", name)
}

func deletePolicy(q *request) (*view, error) {
	name := q.FormValue("name")
	if err := q.ops.DeletePolicy(q.Context(), name, q.FormValue("kind") == operatorPolicy); err != nil {
		return nil, err
	}
	return q.done("policies", nil, "The policy %s was deleted.", name)
}
