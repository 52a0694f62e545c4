package exec

// newJoinOperator returns the operator of c.stage.Join.
func newJoinOperator(_ *taskContext, _ []byte) (operator, error) {
	return nil, errUnknownStep
}
