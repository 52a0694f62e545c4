package ksql

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

const (
	// apiVersion is the release of ksqlDB whose API is served. Tools choose their requests by it.
	apiVersion = "8.0.0"
	serviceID  = "default_"
)

func (c *call) clusterID() string {
	id := c.node.Broker().ClusterID()
	return base64.RawURLEncoding.EncodeToString(id[:])
}

func serverInfo(c *call) (map[string]map[string]string, error) {
	return map[string]map[string]string{"KsqlServerInfo": {
		"version":        apiVersion,
		"kafkaClusterId": c.clusterID(),
		"ksqlServiceId":  serviceID,
		"serverStatus":   "RUNNING",
		"polylogVersion": c.node.Version(),
	}}, nil
}

func clusterScope(c *call) (map[string]any, error) {
	clusters := map[string]string{"kafka-cluster": c.clusterID(), "ksql-cluster": serviceID}
	return map[string]any{"id": "", "scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

func serverMetadata(c *call) (map[string]any, error) {
	scope, err := clusterScope(c)
	return map[string]any{"version": apiVersion, "clusterId": scope}, err
}

// healthCheck answers /healthcheck, with status 503 if the node is not healthy.
func healthCheck(c *call) error {
	serving := c.node.State() == ops.Serving
	connected := serving && c.node.Members().NotServing() == ""
	status := http.StatusOK
	if !connected {
		status = http.StatusServiceUnavailable
	}
	c.begin(status)
	details := map[string]health{"metastore": {IsHealthy: serving}, "kafka": {IsHealthy: connected}}
	_ = c.write(appendJSON(nil, health{connected, details}), false) // fails only if the client is gone
	return nil
}

type health struct {
	IsHealthy bool              `json:"isHealthy"`
	Details   map[string]health `json:"details,omitempty"`
}

type hostStatus struct {
	HostAlive          bool  `json:"hostAlive"`
	LastStatusUpdateMs int64 `json:"lastStatusUpdateMs"`
}

// clusterStatus names each node by its id, because nodes do not know each other's SQL addresses.
func clusterStatus(c *call) (map[string]map[string]hostStatus, error) {
	now := time.Now().UnixMilli()
	hosts := map[string]hostStatus{fmt.Sprintf("node-%d:0", c.node.Broker().NodeID()): {true, now}}
	for _, n := range c.node.Members().Status().Nodes {
		hosts[fmt.Sprintf("node-%d:0", n.ID)] = hostStatus{n.Reachable(), now}
	}
	return map[string]map[string]hostStatus{"clusterStatus": hosts}, nil
}

func validProperty(c *call) (bool, error) {
	// An error that has a cause is about the value, which the request does not give.
	if err := plan.CheckProperty(c.parameter, ""); err != nil && errors.Unwrap(err) == nil {
		return false, failure(http.StatusBadRequest, "%v", err)
	}
	return true, nil
}

func names(c *call) (*ksqltypes.Names, error) {
	all, err := c.session(nil, nil).Names(c.Context())
	if err != nil {
		return nil, err
	}
	return &ksqltypes.Names{
		Topics: nonEmpty(all.Topics...), Types: nonEmpty(all.Types...), Queries: nonEmpty(all.Queries...),
		Relations: each(all.Relations, func(r *plan.Relation) ksqltypes.RelationNames {
			return ksqltypes.RelationNames{Name: r.Name, Table: r.Table, Columns: each(r.Columns, func(c plan.Column) string { return c.Name })}
		}),
	}, nil
}

// commandStatuses answers /status. No history of commands is kept, because a command has taken
// effect when it is answered. So the list has the commands that created what exists.
func commandStatuses(c *call) (map[string]map[string]string, error) {
	all, err := c.session(nil, nil).Names(c.Context())
	if err != nil {
		return nil, err
	}
	statuses := map[string]string{}
	for _, r := range all.Relations {
		statuses[r.Kind()+"/`"+r.Name+"`/create"] = success
	}
	for _, name := range all.Types {
		statuses["type/`"+name+"`/create"] = success
	}
	return map[string]map[string]string{"commandStatuses": statuses}, nil
}

// commandStatus answers /status/ID: a CREATE is in effect if its object exists, and a DROP if it does not.
func commandStatus(c *call) (*ksqltypes.CommandStatus, error) {
	all, err := commandStatuses(c)
	if err != nil {
		return nil, err
	}
	created := all["commandStatuses"]
	if created[c.parameter] != "" {
		return &ksqltypes.CommandStatus{Status: success, Message: "The object exists."}, nil
	}
	if object, ok := strings.CutSuffix(c.parameter, "/drop"); ok && created[object+"/create"] == "" {
		return &ksqltypes.CommandStatus{Status: success, Message: "The object does not exist."}, nil
	}
	return nil, failure(http.StatusNotFound, "the command %s is not a CREATE or a DROP that is in effect; /ksql answers every command with its final status", c.parameter)
}
