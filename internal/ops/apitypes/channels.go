package apitypes

// Channels describes Redis' publish and subscribe.
type Channels struct {
	// Channels lists the channels and patterns that have subscribers, sorted by name.
	Channels []Channel `json:"channels" yaml:"channels"`
	// Node is the id of the node that has answered.
	Node uint64 `json:"node" yaml:"node"`
	// Dropped counts the subscribers that this node has disconnected since its start, by reason:
	// slow_client, slow_node or revoked.
	Dropped map[string]int64 `json:"dropped_subscribers" yaml:"dropped_subscribers"`
}

// Channel is a Redis channel or pattern.
type Channel struct {
	Name       string `json:"name" yaml:"name"`
	NameBase64 string `json:"name_base64,omitempty" yaml:"name_base64,omitempty" doc:"The exact name, if it is not UTF-8. The field name then has escapes."`
	// Kind is channel, pattern or shard_channel.
	Kind string `json:"kind" yaml:"kind"`
	// Subscribers counts those of all connected nodes.
	Subscribers int `json:"subscribers" yaml:"subscribers"`
}

// TooSlow returns how many subscribers were disconnected because they or their node fell behind.
func (c *Channels) TooSlow() int64 { return c.Dropped["slow_client"] + c.Dropped["slow_node"] }
