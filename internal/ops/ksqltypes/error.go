package ksqltypes

// Error is the body of a refusal, and the last element of a stream that has failed.
type Error struct {
	// Type is StatementError or GenericError.
	Type string `json:"@type"`
	// Code is the HTTP status times 100, or one of the codes below.
	Code int `json:"error_code"`
	// Message starts with the position, if there is one.
	Message string `json:"message"`
	// StatementText is the statement that failed. Entities are the results of the statements before it.
	StatementText *string  `json:"statementText,omitempty"`
	Entities      []Entity `json:"entities,omitzero"`
	// Addition: Line and Column are the position in the request's text, from 1.
	Line   int `json:"line,omitempty"`
	Column int `json:"column,omitempty"`
	// Addition: Kind is "invalid", "syntax", "not found", "denied", "overloaded", "unavailable" or
	// "internal", for an error of a statement.
	Kind string `json:"kind,omitempty"`
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status that belongs to the code.
func (e *Error) Status() int { return e.Code / 100 }

// The values of Error.Type.
const (
	StatementError = "statement_error"
	GenericError   = "generic_error"
)

// The codes that say more than the status.
const (
	CodeBadStatement = 40001
	// CodeQueryEndpoint refuses a SELECT or a PRINT that was sent to /ksql.
	CodeQueryEndpoint = 40002
)
