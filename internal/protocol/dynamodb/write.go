package dynamodb

// writeInput holds the parameters common to all writes.
type writeInput struct {
	tableRef
	placeholders
	ConditionExpression                 string
	Expected                            expectations
	ConditionalOperator                 string
	ReturnValues                        string
	ReturnValuesOnConditionCheckFailure string
	ReturnConsumedCapacity              noEffect
}

type writeOutput struct {
	Attributes row `json:",omitempty"`
}

// Values of ReturnValues.
const (
	allOld     = "ALL_OLD"
	allNew     = "ALL_NEW"
	updatedOld = "UPDATED_OLD"
	updatedNew = "UPDATED_NEW"
)

// returned returns the function that chooses the attributes of the answer. u is nil unless the
// request is an UpdateItem. DynamoDB refuses ALL_NEW for the other writes, but released programs
// may send it.
func (in *writeInput) returned(u *update) (func(old, written row) row, error) {
	switch wanted := in.ReturnValues; {
	case wanted == "" || wanted == "NONE":
		return func(_, _ row) row { return nil }, nil
	case wanted == allOld:
		return func(old, _ row) row { return old }, nil
	case wanted == allNew:
		return func(_, written row) row { return written }, nil
	case u == nil:
		return nil, errValidation.Say("ReturnValues must be NONE or ALL_OLD.")
	case wanted == updatedOld:
		return func(old, _ row) row { return u.touched(old) }, nil
	case wanted == updatedNew:
		return func(_, written row) row { return u.touched(written) }, nil
	}
	return nil, errValidation.Say("ReturnValues must be NONE, ALL_OLD, UPDATED_OLD, ALL_NEW or UPDATED_NEW.")
}

func (in *writeInput) condition() (condition, error) {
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
// request's condition holds. u is as for writeInput.returned.
func (r *request) write(t *table, in *writeInput, key row, u *update, change func(old row) (row, error)) (*writeOutput, error) {
	name, err := t.nameOf(key)
	if err != nil {
		return nil, err
	}
	returned, err := in.returned(u)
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
	var replaced row
	written, err := modify(r, t.rows(), name, func(old row) (row, error) {
		if !holds(old) {
			return nil, in.failed(old)
		}
		replaced = old
		return change(old)
	})
	return &writeOutput{returned(replaced, written)}, err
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
	return r.write(t, &in.writeInput, in.Item.only(t.KeySchema.names()), nil, func(row) (row, error) { return in.Item, nil })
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
	return r.write(t, &in.writeInput, in.Key, nil, func(row) (row, error) { return nil, nil })
}

type updateItemInput struct {
	writeInput
	Key              row
	UpdateExpression string
	AttributeUpdates attributeUpdates
}

func (in *updateItemInput) update() (*update, error) {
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
	return r.write(t, &in.writeInput, in.Key, u, func(old row) (row, error) {
		if old == nil && in.AttributeUpdates.onlyDeletes() { // unlike REMOVE in an expression, it creates no item
			return nil, nil
		}
		return u.apply(in.Key, old)
	})
}
