package ksql

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
)

// setConnectors renders the answer to a statement about connectors.
func setConnectors(e *ksqltypes.Entity, answer sql.Answer) {
	switch a := answer.(type) {
	case *sql.ConnectorChange:
		e.Type, e.Message = ksqltypes.TypeWarning, a.Message
		if c := a.Created; c != nil {
			tasks := each(c.Tasks, func(t rest.TaskID) ksqltypes.ConnectorTask { return ksqltypes.ConnectorTask(t) })
			e.Type, e.Info = ksqltypes.TypeConnectorInfo, &ksqltypes.ConnectorInfo{Name: c.Name, Config: c.Config, Tasks: tasks, Type: c.Type}
		} else if a.Dropped != "" {
			e.Type, e.ConnectorName = ksqltypes.TypeDropConnector, a.Dropped
		}
	case *sql.ConnectorList:
		e.Type, e.Connectors = ksqltypes.TypeConnectors, each(a.Connectors, listedConnector)
	case *sql.ConnectorClassList:
		e.Type, e.ConnectorPlugins = ksqltypes.TypeConnectorPlugins, each(a.Classes, func(p rest.Plugin) ksqltypes.ConnectorPlugin {
			return ksqltypes.ConnectorPlugin{ClassName: p.Class, Type: p.Type, Version: p.Version}
		})
	case *sql.Connector:
		e.Type, e.ConnectorClass, e.Sources = ksqltypes.TypeConnectorDescription, a.Class, each(a.Relations, describeSource)
		e.Topics = each(a.Topics, func(name string) ksqltypes.Topic { return ksqltypes.Topic{Name: name} })
		e.Status = &ksqltypes.ConnectorStatus{
			Name: a.Name, Type: a.Type, Connector: connectorState(nil, a.Connector),
			Tasks: each(a.Tasks, func(t rest.TaskStatus) ksqltypes.ConnectorState { return connectorState(&t.ID, t.State) }),
		}
	}
}

func connectorState(task *int, s rest.State) ksqltypes.ConnectorState {
	return ksqltypes.ConnectorState{ID: task, State: s.State, WorkerID: s.WorkerID, Trace: s.Trace}
}

func listedConnector(s rest.Status) ksqltypes.ListedConnector {
	state, running := s.Connector.State, 0
	for _, t := range s.Tasks {
		if t.State.State == rest.Running {
			running++
		}
	}
	if state == rest.Running {
		state = fmt.Sprintf("%s (%d/%d tasks RUNNING)", state, running, len(s.Tasks))
	}
	return ksqltypes.ListedConnector{Name: s.Name, Type: s.Type, ClassName: s.Class, State: state}
}
