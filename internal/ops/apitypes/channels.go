package apitypes

import "fmt"

// Channels describes Redis' publish and subscribe.
type Channels struct {
	// Channels lists the channels and patterns that have subscribers, sorted by name.
	Channels []Channel `json:"channels" yaml:"channels"`
	// Node is the id of the node that has answered.
	Node uint64 `json:"node" yaml:"node"`
	// Dropped counts the subscribers that this node has disconnected since its start, by reason:
	// slow_client, revoked, slow_node, node_disconnected, node_absent or node_restarted.
	Dropped    map[string]int64  `json:"dropped_subscribers" yaml:"dropped_subscribers"`
	LatestNode map[string]uint64 `json:"latest_node,omitempty" yaml:"latest_node,omitempty" doc:"By reason, the other node whose messages the latest disconnected subscriber may have missed."`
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

// dropCauses explains the keys of Channels.Dropped.
var dropCauses = []struct{ reason, text string }{
	{"slow_client", "they fell behind"},
	{"revoked", "their user or permission was removed"},
	{"slow_node", "this node fell behind another node's messages"},
	{"node_disconnected", "messages were lost while another node had no connection"},
	{"node_absent", "another node stayed unreachable"},
	{"node_restarted", "another node restarted without confirming its last messages"},
}

// Disconnects returns a line for each reason for which subscribers were disconnected, starting with their number.
func (c *Channels) Disconnects() (lines []string) {
	for _, cause := range dropCauses {
		if c.Dropped[cause.reason] == 0 {
			continue
		}
		line := fmt.Sprintf("%d because %s", c.Dropped[cause.reason], cause.text)
		if node := c.LatestNode[cause.reason]; node != 0 {
			line += fmt.Sprintf(" (most recently node %d)", node)
		}
		lines = append(lines, line)
	}
	return lines
}
