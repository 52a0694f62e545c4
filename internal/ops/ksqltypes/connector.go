package ksqltypes

// ListedConnector is a connector in SHOW CONNECTORS.
type ListedConnector struct {
	Name string `json:"name"`
	// Type is "source" or "sink".
	Type      string `json:"type"`
	ClassName string `json:"className"`
	// State is like "RUNNING (1/2 tasks RUNNING)".
	State string `json:"state"`
}

// ConnectorPlugin is a class of connectors.
type ConnectorPlugin struct {
	ClassName string `json:"className"`
	Type      string `json:"type"`
	Version   string `json:"version"`
}

// ConnectorInfo is a connector that was created. Config has "[hidden]" in place of secrets.
type ConnectorInfo struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []ConnectorTask   `json:"tasks"`
	Type   string            `json:"type"`
}

// ConnectorTask names a task.
type ConnectorTask struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

// ConnectorStatus is the state of a connector and of its tasks.
type ConnectorStatus struct {
	Name      string           `json:"name"`
	Connector ConnectorState   `json:"connector"`
	Tasks     []ConnectorState `json:"tasks"`
	Type      string           `json:"type"`
}

// ConnectorState is the state of a connector or, with an ID, of a task.
type ConnectorState struct {
	ID       *int   `json:"id,omitempty"`
	State    string `json:"state"`
	WorkerID string `json:"worker_id"`
	Trace    string `json:"trace,omitempty"`
}
