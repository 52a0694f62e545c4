package health

import (
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/record"
)

// ConditionList collects the problems of one object.
type ConditionList struct {
	Object Object
	All    []Condition
}

// WholeCluster is the cluster as the object of a finding.
var WholeCluster = Object{Kind: Cluster}

// NodeObject returns a node as the object of a finding.
func NodeObject(id record.NodeID) Object {
	return Object{Kind: Node, Name: strconv.FormatUint(uint64(id), 10)}
}

// Add adds a condition of the object.
func (c *ConditionList) Add(code Code, format string, args ...any) {
	c.All = append(c.All, Condition{Code: code, Object: c.Object, Message: fmt.Sprintf(format, args...)})
}

// MessagesOf returns the messages of conditions. It never returns nil, because the API has empty lists.
func MessagesOf(all []Condition) []string {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].Message
	}
	return texts
}
