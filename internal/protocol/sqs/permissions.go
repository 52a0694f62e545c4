package sqs

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
)

// document is a queue policy as AddPermission writes it. Other statements are preserved
// unchanged.
type document struct {
	Version    string            `json:"Version"`
	ID         string            `json:"Id,omitempty"`
	Statements []json.RawMessage `json:"Statement"`
}

type statement struct {
	Sid       string               `json:"Sid"`
	Effect    string               `json:"Effect"`
	Principal map[string]oneOrMore `json:"Principal"`
	Action    oneOrMore            `json:"Action"`
	Resource  string               `json:"Resource"`
}

// oneOrMore is a list that is encoded as a string if it has one element.
type oneOrMore []string

// MarshalJSON implements json.Marshaler.
func (l oneOrMore) MarshalJSON() ([]byte, error) {
	if len(l) == 1 {
		return json.Marshal(l[0])
	}
	return json.Marshal([]string(l))
}

// document returns the policy of a queue.
func (c *Config) document(arn string) (*document, error) {
	d := &document{Version: "2008-10-17", ID: arn + "/SQSDefaultPolicy"}
	if text := c.Attributes[policy]; text != "" {
		if err := json.Unmarshal([]byte(text), d); err != nil {
			return nil, errAttributeValue.Say("Invalid value for the parameter Policy.")
		}
	}
	return d, nil
}

// labelled returns the index of the statement with a label, -1 if there is none.
func (d *document) labelled(label string) int {
	return slices.IndexFunc(d.Statements, func(raw json.RawMessage) bool {
		var s struct{ Sid string }
		return json.Unmarshal(raw, &s) == nil && s.Sid == label
	})
}

// setDocument sets a queue's policy, or removes it if it has no statements.
func (c *Config) setDocument(d *document) error {
	if len(d.Statements) == 0 {
		delete(c.Attributes, policy)
		return nil
	}
	text, err := json.Marshal(d)
	if err != nil {
		return errAttributeValue.Say("Invalid value for the parameter Policy.")
	}
	return c.set([]queueAttribute{{policy, string(text)}}, false)
}

func (r *request) addPermission(in *addPermissionInput) (*none, error) {
	switch {
	case in.Label == "":
		return nil, missing("Label")
	case len(in.Label) > maxNameLen || !sqsmessage.IsName(in.Label, ""):
		return nil, invalid("Label", in.Label, "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	case len(in.Actions) == 0:
		return nil, missing("Actions")
	case len(in.Accounts) == 0:
		return nil, invalid("PrincipalId", "[]", "Unable to verify.")
	case len(in.Actions) > maxPermitted:
		return nil, errOverLimit.Say("%d Actions were found, maximum allowed is %d.", len(in.Actions), maxPermitted)
	}
	resource := arn(r.Region, r.tenant, r.queue.Name())
	s := statement{Sid: in.Label, Effect: "Allow", Resource: resource}
	for _, a := range in.Actions {
		if a != "*" && !r.grantable(a) {
			return nil, invalid("ActionName", "SQS:"+a, "Only the queue owner is allowed to invoke this action.")
		}
		s.Action = append(s.Action, "SQS:"+a)
	}
	var who oneOrMore
	for _, account := range in.Accounts {
		who = append(who, "arn:aws:iam::"+account+":root")
	}
	s.Principal = map[string]oneOrMore{"AWS": who}
	raw, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	if err := r.tolerateProtections([]queueAttribute{{policy, string(raw)}}); err != nil {
		return nil, err
	}
	return new(none), r.queue.Change(r.Call, func(c *Config) error {
		d, err := c.document(resource)
		if err != nil {
			return err
		}
		if d.labelled(in.Label) >= 0 {
			return invalid("Label", in.Label, "Already exists.")
		}
		d.Statements = append(d.Statements, raw)
		return c.setDocument(d)
	})
}

// grantable reports whether an action can be allowed to another account.
func (r *request) grantable(name string) bool {
	return slices.Contains([]string{
		"ChangeMessageVisibility", "DeleteMessage", "GetQueueAttributes", "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",
		"ReceiveMessage", "SendMessage",
	}, strings.TrimSuffix(name, "Batch"))
}

func (r *request) removePermission(in *removePermissionInput) (*none, error) {
	return new(none), r.queue.Change(r.Call, func(c *Config) error {
		d, err := c.document(arn(r.Region, r.tenant, r.queue.Name()))
		if err != nil {
			return err
		}
		i := d.labelled(in.Label)
		if i < 0 {
			return invalid("Label", in.Label, "can't find label.")
		}
		d.Statements = slices.Delete(d.Statements, i, i+1)
		return c.setDocument(d)
	})
}
