// Package rest has the bodies of Kafka Connect's REST API, for the server and its clients, and reads
// the files that hold them. Members that Connect lacks are marked as Polylog's.
package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// Prefix is the API's path on the HTTP port.
const Prefix = "/v1/connect"

// Hidden stands for a secret.
const Hidden = "[hidden]"

// The states of connectors and tasks.
const (
	Unassigned = "UNASSIGNED"
	Running    = "RUNNING"
	Paused     = "PAUSED"
	Stopped    = "STOPPED"
	Failed     = "FAILED"
	// Deleted is Polylog's state of a connector whose position is still kept. Connect's API never shows it.
	Deleted = "DELETED"
)

// The types of connectors.
const (
	Source = "source"
	Sink   = "sink"
)

// Config is a connector's settings.
type Config map[string]string

// UnmarshalJSON also accepts numbers and booleans as values, and leaves out nulls.
func (c *Config) UnmarshalJSON(text []byte) error {
	var patch Patch
	err := patch.UnmarshalJSON(text)
	*c = patch.ApplyTo(nil)
	return err
}

// Patch holds changes of settings. nil removes a setting.
type Patch map[string]*string

// UnmarshalJSON also accepts numbers and booleans as values.
func (p *Patch) UnmarshalJSON(text []byte) error {
	var values map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&values) != nil {
		return errors.New("the settings must be a JSON object")
	}
	*p = Patch{}
	for name, value := range values {
		switch value.(type) {
		case nil:
			(*p)[name] = nil
		case string, bool, json.Number:
			(*p)[name] = new(fmt.Sprint(value))
		default:
			return fmt.Errorf("the value of the setting %q must be a string", name)
		}
	}
	return nil
}

// ApplyTo returns a changed copy of a configuration.
func (p Patch) ApplyTo(old Config) Config {
	c := Config{}
	maps.Copy(c, old)
	for name, value := range p {
		delete(c, name)
		if value != nil {
			c[name] = *value
		}
	}
	return c
}

// Error is the body of a failure.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Message is the answer to a change of offsets, or to a deletion with ?explain=true.
type Message struct {
	Message string `json:"message"`
}

// Server is the answer to GET /.
type Server struct {
	Version   string `json:"version" doc:"The version of Kafka Connect whose API is served."`
	Commit    string `json:"commit" doc:"Polylog's version."`
	ClusterID string `json:"kafka_cluster_id"`
}

// Health is the answer to GET /health. It is about the node, not about its connectors.
type Health struct {
	Status  string `json:"status"`
	Message string `json:"message"`
}

// Create is the body of POST /connectors.
type Create struct {
	Name         string `json:"name" required:"true"`
	Config       Config `json:"config" required:"true"`
	InitialState string `json:"initial_state,omitempty" doc:"RUNNING, PAUSED or STOPPED."`
}

// Connector is a connector's definition.
type Connector struct {
	Name   string   `json:"name"`
	Config Config   `json:"config"`
	Tasks  []TaskID `json:"tasks"`
	Type   string   `json:"type"`
	// Warnings is Polylog's.
	Warnings []string `json:"warnings,omitempty" doc:"After a change: the settings that have no effect, and other remarks."`
}

// TaskID names a task.
type TaskID struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

// Task is an element of GET /connectors/NAME/tasks.
type Task struct {
	ID     TaskID `json:"id"`
	Config Config `json:"config"`
}

// Expanded is what GET /connectors?expand=… has for each connector.
type Expanded struct {
	Status *Status    `json:"status,omitempty"`
	Info   *Connector `json:"info,omitempty"`
}

// Status is the state of a connector and its tasks. The members after Type are Polylog's.
type Status struct {
	Name      string       `json:"name"`
	Connector State        `json:"connector"`
	Tasks     []TaskStatus `json:"tasks"`
	Type      string       `json:"type"`

	Class    string        `json:"class"`
	Owner    string        `json:"owner" doc:"The user with whose rights the connector runs; empty for a client on the server's machine."`
	Healthy  bool          `json:"healthy" doc:"The connector runs, all its tasks have started, and there is no problem."`
	Problems []string      `json:"problems"`
	Facts    []plugin.Fact `json:"facts"`
	Lag      *int64        `json:"lag" doc:"The offsets that a sink has yet to write, or the records of a source that wait for their topic; null if unknown."`
	Records  int64         `json:"records" doc:"The records that a source or a sink has written."`
	Rejected int64         `json:"rejected" doc:"The records that were skipped or dead-lettered."`
	Retries  int64         `json:"retries" doc:"The times that a task started again after a temporary error."`
	Lost     int64         `json:"lost" doc:"The offsets that were deleted before the sink read them."`

	MemoryBytes  int64    `json:"memoryBytes" doc:"The memory of the connector's tasks, on all nodes."`
	MissingNodes []uint64 `json:"missingNodes,omitempty" doc:"The nodes that did not answer, and that memoryBytes leaves out."`
}

// The results of Status.Summary besides the states.
const (
	Starting  = "STARTING"
	Unhealthy = "UNHEALTHY"
)

// Summary returns the state that people are shown, which is Running only for a connector that works.
func (s *Status) Summary() string {
	switch {
	case s.Connector.State != Running || s.Healthy:
		return s.Connector.State
	case len(s.Problems) == 0:
		return Starting
	}
	return Unhealthy
}

// Pending reports whether the connector should run, but a task is still starting or retries an error. A new
// source is certain to capture later changes only once it is neither pending nor failed.
func (s *Status) Pending() bool {
	return s.Connector.State == Unassigned || s.Connector.State == Running &&
		slices.ContainsFunc(s.Tasks, func(t TaskStatus) bool { return t.State.State != Running || t.Trace != "" })
}

// State is the state of a connector or a task.
type State struct {
	State    string `json:"state"`
	WorkerID string `json:"worker_id"`
	Trace    string `json:"trace,omitempty" doc:"The reason of a failure, or the error that a running task retries."`
}

// TaskStatus is the state of a task.
type TaskStatus struct {
	ID int `json:"id"`
	State
}

// Snapshot asks a source to read a table again. Connect has no such request.
type Snapshot struct {
	// Table is SCHEMA.TABLE.
	Table string `json:"table"`
}

// Topics lists the topics that a connector uses.
type Topics struct {
	Topics []string `json:"topics"`
}

// Offsets holds a connector's offsets. A sink's have the partition {kafka_topic, kafka_partition} and
// the offset {kafka_offset}.
type Offsets struct {
	Offsets []plugin.Offset `json:"offsets"`
}

// Plugin is a class of connectors, converters, transforms or predicates.
type Plugin struct {
	Class   string `json:"class"`
	Type    string `json:"type"`
	Version string `json:"version"`
	// Title and Description are Polylog's.
	Title       string `json:"title,omitempty"`
	Description string `json:"description"`
}

// Definition describes a setting.
type Definition struct {
	Name          string   `json:"name"`
	Type          string   `json:"type"`
	Required      bool     `json:"required"`
	DefaultValue  *string  `json:"default_value"`
	Importance    string   `json:"importance"`
	Documentation string   `json:"documentation"`
	Group         string   `json:"group"`
	Width         string   `json:"width"`
	DisplayName   string   `json:"display_name"`
	Dependents    []string `json:"dependents"`
	Order         int      `json:"order"`
}

// Validation is the result of checking a configuration.
type Validation struct {
	Name       string    `json:"name"`
	ErrorCount int       `json:"error_count"`
	Groups     []string  `json:"groups"`
	Configs    []Checked `json:"configs"`
}

// Checked is the result for one setting.
type Checked struct {
	Definition Definition `json:"definition"`
	Value      Value      `json:"value"`
}

// Value is a setting's value and what is wrong with it.
type Value struct {
	Name              string   `json:"name"`
	Value             *string  `json:"value"`
	RecommendedValues []string `json:"recommended_values"`
	Errors            []string `json:"errors"`
	Visible           bool     `json:"visible"`
	// Warnings is Polylog's.
	Warnings []string `json:"warnings,omitempty"`
}
