// Package rpc lets a part of a node call its counterpart at other nodes, for state that lives in one process and not
// in a log: connections, running operations, memory.
//
// A Service declares the types of its request and answer, and their encodings. Calls are never retried. A result
// names each node that did not answer, so that a caller cannot mistake a partial list for a whole one.
//
// An answer has no status on the wire: a node that lacks the service or cannot serve the request sends an empty
// answer. The answer's Codec decides whether that is a failure, as in JSON, or a value, as in Text.
package rpc

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// Service is a call with requests of type Q and answers of type A. Nodes of different releases call each other, so
// the name and the encodings never change.
type Service[Q, A any] struct {
	Name    string
	Request Codec[Q]
	Answer  Codec[A]
}

// Handle serves the other nodes' calls, each in a task of its own. A handler that cannot serve a request returns false.
func (s Service[Q, A]) Handle(c Carrier, handler func(Q) (_ A, served bool)) {
	c.Handle(s.Name, func(body []byte) []byte {
		request, err := s.Request.Decode(body)
		if err != nil {
			return nil
		}
		answer, served := handler(request)
		if !served {
			return nil
		}
		return s.Answer.Encode(answer)
	})
}

// Ask returns another node's answer. After an error, the node may still have carried out the request.
func (s Service[Q, A]) Ask(ctx context.Context, c Carrier, node record.NodeID, request Q) (A, error) {
	return s.decode(c.Ask(ctx, node, s.Name, s.Request.Encode(request)))
}

// AskAll asks all other nodes at once. It returns the answers and the nodes that gave none, both in the order of the nodes' ids.
func (s Service[Q, A]) AskAll(ctx context.Context, c Carrier, request Q) (answers []A, missing Missing) {
	for _, reply := range c.AskAll(ctx, s.Name, s.Request.Encode(request)) {
		if answer, err := s.decode(reply); err != nil {
			missing = append(missing, Failure{reply.Node, err})
		} else {
			answers = append(answers, answer)
		}
	}
	return answers, missing
}

func (s Service[Q, A]) decode(reply Reply) (none A, _ error) {
	if reply.Err != nil {
		return none, reply.Err
	}
	answer, err := s.Answer.Decode(reply.Body)
	switch {
	case err == nil:
		return answer, nil
	case len(reply.Body) == 0:
		return none, ErrNotServed
	}
	return none, fmt.Errorf("its answer is malformed: %w", err)
}
