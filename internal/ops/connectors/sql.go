package connectors

import (
	"context"
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// SQLConnectors returns the value for sql.Session.Connectors, through which statements use an Operator.
func SQLConnectors(n ops.Node, who access.Principal, tenant string) sql.Connectors {
	return sqlConnectors{n, who, tenant}
}

type sqlConnectors struct {
	node   ops.Node
	who    access.Principal
	tenant string
}

var kindsInSQL = [...]sql.ErrorKind{
	ops.Unavailable: sql.Unavailable, ops.Invalid: sql.Invalid, ops.Unauthenticated: sql.Denied, ops.Denied: sql.Denied,
	ops.NotFound: sql.NotFound, ops.Conflict: sql.Invalid, ops.Overloaded: sql.Overloaded,
}

// use calls do with the principal's current rights, and converts its error.
func (s sqlConnectors) use(do func(*Operator) error) error {
	var c *Operator
	o, err := ops.NewOperator(s.node, s.who, s.tenant)
	if err == nil {
		c, err = For(o)
	}
	if err == nil {
		err = do(c)
	}
	if err != nil {
		return &sql.Error{Kind: kindsInSQL[ops.KindOf(err)], Message: err.Error()}
	}
	return nil
}

func (s sqlConnectors) Create(ctx context.Context, name string, sink bool, config rest.Config) (created *rest.Connector, err error) {
	err = s.use(func(c *Operator) error {
		if class := c.Class(strings.TrimSpace(config["connector.class"])); class != nil && class.Sink != sink {
			kind := map[bool]string{true: "SINK", false: "SOURCE"}[class.Sink]
			return ops.Errorf(ops.Invalid, "%s is a %s: write CREATE %s CONNECTOR", class.Names[0], strings.ToLower(kind), kind)
		}
		d, _, err := c.Put(ctx, connect.Request{Name: name, Config: config, Create: true})
		if errors.Is(err, connect.ErrExists) {
			return nil
		} else if err == nil {
			d.Config, created = c.Masked(d.Config), &d // even for an administrator: tools log the answers to statements
		}
		return err
	})
	return created, err
}

func (s sqlConnectors) Delete(ctx context.Context, name string) (remains string, err error) {
	err = s.use(func(c *Operator) (err error) {
		remains, err = c.Delete(ctx, name, false)
		return err
	})
	return remains, err
}

func (s sqlConnectors) Describe(ctx context.Context, name string) (status rest.Status, topics []string, err error) {
	err = s.use(func(c *Operator) error {
		x, err := c.Get(name)
		if err == nil {
			status = c.Statuses(ctx, x)[0]
			topics, err = c.Topics(ctx, x)
		}
		return err
	})
	return status, topics, err
}

func (s sqlConnectors) List(ctx context.Context) (all []rest.Status, err error) {
	err = s.use(func(c *Operator) error {
		all = c.Statuses(ctx, c.List()...)
		return nil
	})
	return all, err
}

func (s sqlConnectors) Classes() (classes []rest.Plugin, err error) {
	err = s.use(func(c *Operator) error {
		for _, p := range c.Plugins() {
			if p.Type == "source" || p.Type == "sink" {
				classes = append(classes, p.Plugin)
			}
		}
		return nil
	})
	return classes, err
}
