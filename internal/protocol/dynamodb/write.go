package dynamodb

import (
	"maps"
	"slices"
)

// writeInput holds the parameters common to all writes.
type writeInput struct {
	tableRef
	placeholders
	ConditionExpression                 string
	Expected                            expectations
	ConditionalOperator                 string
	ReturnValues                        string
	ReturnValuesOnConditionCheckFailure string
	ReturnConsumedCapacity              ignored
}

type writeOutput struct {
	Attributes row `json:",omitempty"`
}

// Values of ReturnValues.
const (
	allOld = "ALL_OLD"
	allNew = "ALL_NEW"
)

func (in *writeInput) condition() (condition, error) {
	if !slices.Contains([]string{"", "NONE", allOld, allNew}, in.ReturnValues) {
		return nil, errValidation.Say("ReturnValues must be NONE, ALL_OLD or ALL_NEW. %s", subset)
	}
	expected, err := in.Expected.comparisons()
	if err != nil {
		return nil, err
	}
	return in.either(in.ConditionExpression, expected, in.ConditionalOperator)
}

// failed returns the error for a row that does not fulfil the condition.
func (in *writeInput) failed(old row) (err error) {
	e := errCondition.Say("The conditional request failed")
	if in.ReturnValuesOnConditionCheckFailure == allOld && old != nil {
		if e.Item, err = encode(old, maxRow); err != nil {
			return err
		}
	}
	return e
}

// write replaces the row that has the given key with the result of the given function, if the
// request's condition holds.
func (r *request) write(t *table, in *writeInput, key row, change func(old row) (row, error)) (*writeOutput, error) {
	name, err := t.nameOf(key)
	if err != nil {
		return nil, err
	}
	holds, err := in.condition()
	if err != nil {
		return nil, err
	}
	if err := r.mirrorRefusal(); err != nil {
		return nil, err
	}
	out := new(writeOutput)
	written, err := modify(r, t.rows(), name, func(old row) (row, error) {
		if !holds(old) {
			return nil, in.failed(old)
		}
		if in.ReturnValues == allOld {
			out.Attributes = old
		}
		return change(old)
	})
	if in.ReturnValues == allNew {
		out.Attributes = written
	}
	return out, err
}

type putItemInput struct {
	writeInput
	Item row
}

func (r *request) putItem(in *putItemInput) (*writeOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	if err := in.Item.normalize(0); err != nil {
		return nil, err
	}
	return r.write(t, &in.writeInput, in.Item.only(t.KeySchema.names()), func(row) (row, error) { return in.Item, nil })
}

type deleteItemInput struct {
	writeInput
	Key row
}

func (r *request) deleteItem(in *deleteItemInput) (*writeOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	return r.write(t, &in.writeInput, in.Key, func(row) (row, error) { return nil, nil })
}

type updateItemInput struct {
	writeInput
	Key              row
	UpdateExpression string
	AttributeUpdates attributeUpdates
}

func (in *updateItemInput) update() (update, error) {
	switch {
	case in.UpdateExpression == "":
		return in.AttributeUpdates.update()
	case len(in.AttributeUpdates) > 0:
		return nil, errValidation.Say("AttributeUpdates and UpdateExpression cannot be used together.")
	}
	return parse(&in.placeholders, in.UpdateExpression, (*parser).update)
}

func (r *request) updateItem(in *updateItemInput) (*writeOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	u, err := in.update()
	if err != nil {
		return nil, err
	}
	return r.write(t, &in.writeInput, in.Key, func(old row) (row, error) { return u.apply(in.Key, old) })
}

// apply returns the row of a key after the update. It creates one if there was none.
func (u update) apply(key, old row) (row, error) {
	updated := maps.Clone(key)
	maps.Copy(updated, old)
	size := 0 // an expression may copy one large value many times
	for name, assign := range u {
		if key[name] != nil {
			return nil, errValidation.Say("Cannot update attribute %s. This attribute is part of the key", name)
		}
		v, err := assign(old)
		if err != nil {
			return nil, err
		}
		if updated[name] = v; v == nil {
			delete(updated, name)
			continue
		}
		b, err := encode(v, maxRow-size)
		if err != nil {
			return nil, err
		}
		size += len(b)
	}
	return updated, nil
}
