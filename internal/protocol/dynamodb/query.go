package dynamodb

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/item"
)

type queryInput struct {
	pageInput
	IndexName                  string
	KeyConditionExpression     string
	KeyConditions, QueryFilter comparisons
}

// keyCondition returns the condition on the key, and the value that it requires of the
// partition key.
func (in *queryInput) keyCondition(partitionKey string) (holds condition, partition *value, err error) {
	switch {
	case (in.KeyConditionExpression == "") == (len(in.KeyConditions) == 0):
		return nil, nil, errValidation.Say("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.")
	case in.KeyConditionExpression != "":
		holds, err = parse(&in.placeholders, in.KeyConditionExpression, func(p *parser) condition {
			c := p.or()
			if !p.branches {
				partition = p.equalities[partitionKey]
			}
			return c
		})
	default:
		holds, err = in.KeyConditions.condition("")
		if c := in.KeyConditions[partitionKey]; err == nil && c.ComparisonOperator == "EQ" {
			partition = c.AttributeValueList[0]
		}
	}
	if err == nil && partition == nil {
		err = errValidation.Say("Query condition missed key schema element: %s", partitionKey)
	}
	return holds, partition, err
}

func (r *request) query(in *queryInput) (*page, error) {
	p, t, err := r.beginPage(&in.pageInput, in.QueryFilter)
	if err != nil {
		return nil, err
	}
	x, err := t.index(in.IndexName)
	if err != nil {
		return nil, err
	}
	keys, after := slices.Concat(x.KeySchema, t.KeySchema).names(), in.ExclusiveStartKey
	if err := after.normalize(0); err != nil {
		return nil, err
	}
	holds, partition, err := in.keyCondition(keys[0])
	if err != nil {
		return nil, err
	}
	candidates, err := r.partition(t, keys[0], partition)
	if err != nil {
		return nil, err
	}
	type match struct {
		row  row
		size int
	}
	var matches []match
	for _, i := range candidates {
		found, err := decode[row](i)
		if err != nil {
			return nil, err
		}
		if t.hasKey(found, x.KeySchema) && holds(found) && (len(after) == 0 || compareBy(keys, found, after) > 0) {
			matches = append(matches, match{x.project(found, keys), len(i.Value)})
		}
	}
	slices.SortFunc(matches, func(a, b match) int { return compareBy(keys, a.row, b.row) })
	for _, m := range matches {
		if !p.add(m.row, m.size, keys) {
			break
		}
	}
	return p, nil
}

// partition returns the rows in which the given attribute equals v, without reading the other
// rows.
func (r *request) partition(t *table, attribute string, v *value) ([]*item.Item, error) {
	key, err := encode(row{attribute: v}, maxKey)
	if err == nil {
		err = r.fresh(t.rows())
	}
	if err != nil {
		return nil, err
	}
	if slices.Equal(t.KeySchema.names(), []string{attribute}) { // the attribute is the whole primary key: look the row up directly
		i, err := r.Broker.Items.Item(r.key(t.rows(), string(key)), false)
		if i == nil {
			return nil, err
		}
		return []*item.Item{i}, err
	}
	by := broker.ItemIndex{Tenant: r.Caller.Tenant, Table: t.rows(), Name: attribute, KeyOf: func(i *item.Item) string {
		found, err := decode[row](i)
		if err != nil || found[attribute] == nil {
			return ""
		}
		key, _ := encode(row{attribute: found[attribute]}, maxKey) // a key above maxKey fails to encode, but no query can ask for it either
		return string(key)
	}}
	return r.Broker.Items.FindItems(by, string(key))
}

func compareBy(keys []string, a, b row) int {
	for _, key := range keys {
		if n, _ := order(a[key], b[key]); n != 0 {
			return n
		}
	}
	return 0
}
