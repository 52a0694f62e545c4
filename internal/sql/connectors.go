package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Connectors are the operations on the connectors of a session's tenant. Each checks the rights of the
// session's principal, and fails with an *Error. No result has a secret.
type Connectors interface {
	// Create returns the new connector, or nil if the name is taken. It refuses a class that is not of the given kind.
	Create(ctx context.Context, name string, sink bool, config rest.Config) (*rest.Connector, error)
	// Delete returns a description of what the connector leaves behind, or "".
	Delete(ctx context.Context, name string) (remains string, _ error)
	// Describe returns a connector's status, and the topics that it uses.
	Describe(ctx context.Context, name string) (_ rest.Status, topics []string, _ error)
	// List returns the status of each connector, by name.
	List(ctx context.Context) ([]rest.Status, error)
	// Classes returns the classes of sources and sinks.
	Classes() ([]rest.Plugin, error)
}

// ConnectorCommand returns an id like Command.ID if the statement creates or drops a connector, or else "".
// The audit log has it also for a statement that fails.
func (s Statement) ConnectorCommand() string {
	switch tree := s.Tree.(type) {
	case *syntax.CreateConnector:
		return "connector/" + types.QuoteName(tree.Name.Text) + "/create"
	case *syntax.DropConnector:
		return "connector/" + types.QuoteName(tree.Name.Text) + "/drop"
	}
	return ""
}

// aboutConnectors executes CREATE, DROP or DESCRIBE CONNECTOR, or a SHOW of connectors or their classes.
func (x *execution) aboutConnectors(ctx context.Context) (Answer, error) {
	if x.Connectors != nil {
		switch tree := x.statement.Tree.(type) {
		case *syntax.CreateConnector:
			return x.createConnector(ctx, tree)
		case *syntax.DropConnector:
			return x.dropConnector(ctx, tree)
		case *syntax.DescribeConnector:
			return x.describeConnector(ctx, tree)
		case *syntax.Show:
			return x.showConnectors(ctx, tree)
		}
	}
	return nil, errorf(Invalid, x.statement.Tree, "this session has no connectors: send the statement to the SQL API")
}

func (x *execution) createConnector(ctx context.Context, tree *syntax.CreateConnector) (Answer, error) {
	config := rest.Config{}
	for _, p := range tree.With {
		name, value := p.Name, p.Value.Text
		if name == strings.ToUpper(name) { // a name without quotes has lost its case
			name = strings.ToLower(name)
		}
		if _, twice := config[name]; twice || p.Value.Kind == types.Null {
			return nil, errorf(Invalid, p, "the setting %s is NULL or is set twice: remove it", name)
		}
		config[name] = value
		if p.Value.Kind == types.Boolean {
			config[name] = strings.ToLower(value)
		}
	}
	name := syntax.FormatName(tree.Name.Text)
	switch created, err := x.Connectors.Create(ctx, tree.Name.Text, tree.Sink, config); {
	case err != nil:
		return nil, err
	case created != nil:
		x.result.Warnings = created.Warnings
		return &ConnectorChange{Message: fmt.Sprintf("Connector %s created.", name), Created: created}, nil
	case tree.IfNotExists:
		return &ConnectorChange{Message: fmt.Sprintf("Connector %s already exists.", name)}, nil
	}
	return nil, errorf(Invalid, tree.Name, "the connector %s already exists: DROP it first, or choose another name", name)
}

func (x *execution) dropConnector(ctx context.Context, tree *syntax.DropConnector) (Answer, error) {
	name := syntax.FormatName(tree.Name.Text)
	switch remains, err := x.Connectors.Delete(ctx, tree.Name.Text); {
	case isNotFound(err) && tree.IfExists:
		return &ConnectorChange{Message: fmt.Sprintf("Connector %s does not exist.", name)}, nil
	case err != nil:
		return nil, aboutConnector(tree.Name, err)
	case remains != "":
		x.warn("%s", remains)
	}
	return &ConnectorChange{Message: fmt.Sprintf("Connector %s dropped.", name), Dropped: tree.Name.Text}, nil
}

func (x *execution) describeConnector(ctx context.Context, tree *syntax.DescribeConnector) (Answer, error) {
	status, topics, err := x.Connectors.Describe(ctx, tree.Name.Text)
	if err != nil {
		return nil, aboutConnector(tree.Name, err)
	}
	x.result.Warnings = status.Problems
	d := x.engine.definitions(x.tenant)
	over := slices.DeleteFunc(slices.Clone(d.relations), func(r *storedRelation) bool {
		if !x.seesRelation(r) {
			return true
		}
		captured := r.declared.Captured
		return !slices.Contains(topics, r.declared.Topic) && (captured == nil || captured.Connector != status.Name)
	})
	relations, err := x.describeRelations(ctx, d, over, false)
	return &Connector{Status: status, Topics: topics, Relations: relations}, err
}

func (x *execution) showConnectors(ctx context.Context, tree *syntax.Show) (Answer, error) {
	if tree.What != "CONNECTORS" {
		classes, err := x.Connectors.Classes()
		return &ConnectorClassList{classes}, err
	}
	all, err := x.Connectors.List(ctx)
	all = slices.DeleteFunc(all, func(s rest.Status) bool { return tree.Only != "" && !strings.EqualFold(s.Type, tree.Only) })
	for _, s := range all {
		if len(s.Problems) > 0 { // a connector that retries is still RUNNING
			x.warn("Connector %s: %s", syntax.FormatName(s.Name), s.Problems[0])
		}
	}
	return &ConnectorList{all}, err
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Kind == NotFound
}

func aboutConnector(name syntax.Name, err error) error {
	if isNotFound(err) {
		return errorf(NotFound, name, "there is no connector %s; SHOW CONNECTORS lists them, and a name in lower case needs back quotes",
			syntax.FormatName(name.Text))
	}
	return err
}
