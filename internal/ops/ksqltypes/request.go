package ksqltypes

import (
	"encoding/json"
	"errors"
)

// Request is the body of /ksql and /query.
type Request struct {
	// KSQL is any number of statements for /ksql, and one SELECT or PRINT for /query.
	KSQL       string `json:"ksql"`
	Properties Values `json:"streamsProperties,omitempty"`
	Variables  Values `json:"sessionVariables,omitempty"`
	// CommandSequenceNumber is accepted and ignored: every request sees all earlier changes.
	CommandSequenceNumber int64 `json:"commandSequenceNumber,omitempty"`
	// Addition: ReportProblems asks for an Element with only Counters and LastProblem among the rows of
	// a SELECT, whenever it has new Problems but at most once a second.
	ReportProblems bool `json:"reportProblems,omitempty"`
}

// StreamRequest is the body of /query-stream.
type StreamRequest struct {
	SQL        string `json:"sql"`
	Properties Values `json:"properties,omitempty"`
	Variables  Values `json:"sessionVariables,omitempty"`
	// Addition: ReportProblems is as in Request. If there are problems, such an Element also follows the last row.
	ReportProblems bool `json:"reportProblems,omitempty"`
}

// InsertTarget is the first line of the body of /inserts-stream.
type InsertTarget struct {
	Target     string `json:"target"`
	Properties Values `json:"properties,omitempty"`
}

// CloseQuery is the body of /close-query.
type CloseQuery struct {
	QueryID string `json:"queryId"`
}

// Values are properties or variables by name.
type Values map[string]string

// UnmarshalJSON also accepts numbers and booleans, as their text, and skips null.
func (v *Values) UnmarshalJSON(text []byte) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return errors.New("properties and variables must be a JSON object")
	}
	*v = Values{}
	for name, raw := range all {
		value := string(raw)
		switch raw[0] {
		case 'n':
			continue
		case '{', '[':
			return errors.New("the value of " + name + " must be a string, a number or a boolean")
		case '"':
			_ = json.Unmarshal(raw, &value) // it has been parsed once already
		}
		(*v)[name] = value
	}
	return nil
}
