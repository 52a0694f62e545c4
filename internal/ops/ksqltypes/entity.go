package ksqltypes

import "encoding/json"

// The values of Entity.Type. The comments name the fields that are set.
const (
	TypeCommand            = "currentStatus"         // CommandID, CommandStatus, CommandSequenceNumber
	TypeStreams            = "streams"               // Streams
	TypeTables             = "tables"                // Tables
	TypeTopics             = "kafka_topics"          // Topics
	TypeTopicsExtended     = "kafka_topics_extended" // Topics
	TypeQueries            = "queries"               // Queries
	TypeSourceDescription  = "sourceDescription"     // SourceDescription
	TypeSourceDescriptions = "source_descriptions"   // SourceDescriptions
	TypeQueryDescription   = "queryDescription"      // QueryDescription
	TypeQueryDescriptions  = "query_descriptions"    // QueryDescriptions
	TypeProperties         = "properties"            // Properties, OverwrittenProperties, DefaultProperties
	TypeFunctions          = "function_names"        // Functions
	TypeFunction           = "describe_function"     // Name, Description, FunctionType, Functions
	TypeTypes              = "type_list"             // Types
	TypeVariables          = "variables"             // Variables
	TypeWarning            = "warning_entity"        // Message
	TypeAssertTopic        = "assert_topic"          // TopicName, Exists
	TypeAssertSchema       = "assert_schema"         // Subject, ID, Exists

	TypeConnectorInfo        = "connector_info"         // Info, Message
	TypeDropConnector        = "drop_connector"         // ConnectorName, Message
	TypeConnectors           = "connector_list"         // Connectors
	TypeConnectorPlugins     = "connector_plugins_list" // ConnectorPlugins
	TypeConnectorDescription = "connector_description"  // ConnectorClass, Status, Sources, Topics
)

// Entity is the result of one statement. INSERT ... VALUES, SET, UNSET, DEFINE and UNDEFINE have
// none, unless they cause a warning.
type Entity struct {
	Type          string    `json:"@type"`
	StatementText string    `json:"statementText"`
	Warnings      []Warning `json:"warnings"`

	CommandID             string         `json:"commandId,omitempty"`
	CommandStatus         *CommandStatus `json:"commandStatus,omitempty"`
	CommandSequenceNumber *uint64        `json:"commandSequenceNumber,omitempty"`

	Streams            []Source            `json:"streams,omitzero"`
	Tables             []Source            `json:"tables,omitzero"`
	Topics             []Topic             `json:"topics,omitzero" doc:"In a connector_description, each topic is only its name, as a string."`
	Queries            []Query             `json:"queries,omitzero"`
	SourceDescription  *SourceDescription  `json:"sourceDescription,omitempty"`
	SourceDescriptions []SourceDescription `json:"sourceDescriptions,omitzero"`
	QueryDescription   *QueryDescription   `json:"queryDescription,omitempty"`
	QueryDescriptions  []QueryDescription  `json:"queryDescriptions,omitzero"`

	Properties []Property `json:"properties,omitzero"`
	// OverwrittenProperties names the properties that the request has set, and DefaultProperties the others.
	OverwrittenProperties []string          `json:"overwrittenProperties,omitzero"`
	DefaultProperties     []string          `json:"defaultProperties,omitzero"`
	Variables             []Variable        `json:"variables,omitzero"`
	Types                 map[string]Schema `json:"types,omitzero"`

	Functions    []Function `json:"functions,omitzero"`
	Name         string     `json:"name,omitempty"`
	Description  string     `json:"description,omitempty"`
	FunctionType string     `json:"type,omitempty"`

	Info             *ConnectorInfo      `json:"info,omitempty"`
	ConnectorName    string              `json:"connectorName,omitempty"`
	Connectors       []ListedConnector   `json:"connectors,omitzero"`
	ConnectorPlugins []ConnectorPlugin   `json:"connectorsPlugins,omitzero"`
	ConnectorClass   string              `json:"connectorClass,omitempty"`
	Status           *ConnectorStatus    `json:"status,omitempty"`
	Sources          []SourceDescription `json:"sources,omitzero"`

	Message   string `json:"message,omitempty"`
	TopicName string `json:"topicName,omitempty"`
	Subject   string `json:"subject,omitempty"`
	ID        *int64 `json:"id,omitempty"`
	Exists    *bool  `json:"exists,omitempty"`
}

// Warning is a remark about a statement that has succeeded.
type Warning struct {
	Message string `json:"message"`
}

// CommandStatus reports a change.
type CommandStatus struct {
	// Status is "SUCCESS": a command is answered only after it has taken effect.
	Status  string `json:"status"`
	Message string `json:"message"`
	// QueryID is the persistent query that the statement has started, or null.
	QueryID *string `json:"queryId"`
	// Addition: Skipped means that IF EXISTS or IF NOT EXISTS made the statement do nothing.
	Skipped bool `json:"skipped,omitempty"`
}

// Topic is a log that KAFKA_TOPIC can name.
type Topic struct {
	Name string `json:"name"`
	// ReplicaInfo has the number of replicas of each partition.
	ReplicaInfo []int `json:"replicaInfo"`
	// Addition: Kind is "topic", "queue" or "stream".
	Kind string `json:"kind"`
	// Addition: Records is set by EXTENDED.
	Records *int64 `json:"records,omitempty"`
}

// topicObject is a Topic without its methods.
type topicObject Topic

// MarshalJSON writes a topic without a Kind as its name. DESCRIBE CONNECTOR has such strings in the
// field in which SHOW TOPICS has objects.
func (t *Topic) MarshalJSON() ([]byte, error) {
	if t.Kind == "" {
		return json.Marshal(t.Name)
	}
	return json.Marshal((*topicObject)(t))
}

// UnmarshalJSON reads both forms.
func (t *Topic) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &t.Name)
	}
	return json.Unmarshal(text, (*topicObject)(t))
}

// Property is a property with the value that it has in the request.
type Property struct {
	Name     string `json:"name"`
	Scope    string `json:"scope"`
	Value    string `json:"value"`
	Editable bool   `json:"editable"`
	Level    string `json:"level"`
	// Addition: Default is the value without SET.
	Default string `json:"default,omitempty"`
}

// Variable is a name that DEFINE or the request has given a value.
type Variable struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Function is a function in SHOW FUNCTIONS, with Name, Type and Category. In DESCRIBE FUNCTION it is
// one way to call the function, with Arguments, ReturnType and Signature.
type Function struct {
	Name       string     `json:"name,omitempty"`
	Type       string     `json:"type,omitempty"`
	Category   string     `json:"category,omitempty"`
	Arguments  []Argument `json:"arguments,omitzero"`
	ReturnType string     `json:"returnType,omitempty"`
	// Description is an addition in SHOW FUNCTIONS.
	Description string `json:"description"`
	// Addition: Signature is the call as the manual shows it.
	Signature string `json:"signature,omitempty"`
}

// Argument is a parameter of a function.
type Argument struct {
	Name       string `json:"name"`
	Type       string `json:"type"`
	IsVariadic bool   `json:"isVariadic"`
}
