package ksql

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// executeScript answers /ksql. It executes the statements up to the first that fails.
func executeScript(c *call) error {
	var request ksqltypes.Request
	if err := c.decode(&request); err != nil {
		return err
	}
	if strings.TrimSpace(request.KSQL) == "" {
		return failure(http.StatusBadRequest, `the request has no statement: put it in the field "ksql"`)
	}
	session, memory := c.session(request.Properties, request.Variables), listen.AnswerMemoryOf(c.Context())
	entities := []byte("[")
	for statement, err := range session.Statements(request.KSQL) {
		var result *sql.Result
		if err == nil && len(entities) > maxAnswer {
			err = failure(http.StatusRequestEntityTooLarge, "the results so far have more than %d bytes: send this statement and the rest in another request", maxAnswer)
		}
		if err == nil {
			result, err = c.execute(session, statement)
		}
		if err != nil {
			c.fail(aboutStatement(err, statement.Text), append(entities, ']'))
			return nil
		}
		entity := entityOf(result)
		if entity == nil {
			continue
		}
		before := len(entities)
		if before > 1 {
			entities = append(entities, ',')
		}
		entities = appendJSON(entities, entity)
		if err := memory.Take(len(entities) - before); err != nil {
			return err
		}
	}
	c.begin(http.StatusOK)
	_ = c.write(append(entities, ']'), false) // fails only if the client is gone
	return nil
}

// execute executes one statement, and audits it if it changes definitions.
func (c *call) execute(session *sql.Session, statement sql.Statement) (*sql.Result, error) {
	switch statement.Tree.(type) {
	case *syntax.Query, *syntax.Print:
		return nil, &ksqltypes.Error{
			Code:    ksqltypes.CodeQueryEndpoint,
			Message: "SELECT and PRINT stream their rows: send the statement to /query or /query-stream",
		}
	}
	_, inserts := statement.Tree.(*syntax.InsertValues)
	changes := changesDefinitions(statement.Tree)
	if changes || inserts {
		if err := c.admitWrite(); err != nil {
			return nil, err
		}
	}
	result, err := session.Execute(c.Context(), statement)
	if !changes {
		return result, err
	}
	// The entry leaves out the statement's text and the error's message, which may quote a secret.
	entry := c.audit.Entry
	entry.Target = statement.ConnectorCommand()
	if err != nil {
		status := errorOf(err).Status()
		if status == http.StatusForbidden {
			c.audit.Target = entry.Target
			return nil, err // the refusal of the whole request is audited
		}
		entry.Error = fmt.Sprint(status, " ", http.StatusText(status))
	} else if command, ok := result.Answer.(*sql.Command); ok {
		entry.Target = command.ID
	}
	c.node.Audit().Changed(entry)
	return result, err
}

// changesDefinitions reports whether a statement changes a stream, a table, a type, a query or a connector.
func changesDefinitions(statement syntax.Statement) bool {
	switch statement.(type) {
	case *syntax.Create, *syntax.InsertSelect, *syntax.Alter, *syntax.AlterQuery,
		*syntax.Drop, *syntax.CreateType, *syntax.DropType, *syntax.Control,
		*syntax.Refresh, *syntax.CreateConnector, *syntax.DropConnector:
		return true
	}
	return false
}
