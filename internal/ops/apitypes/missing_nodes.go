package apitypes

import (
	"strconv"
	"strings"
)

// MissingNodesHeader is the response header of a list that lacks the entries of some nodes, because they have not
// answered. It holds their ids, separated by commas.
const MissingNodesHeader = "Polylog-Missing-Nodes"

// SetMissingNodes passes MissingNodesHeader to set, unless there are no ids.
func SetMissingNodes(set func(name, value string), ids []uint64) {
	var words []string
	for _, id := range ids {
		words = append(words, strconv.FormatUint(id, 10))
	}
	if len(words) > 0 {
		set(MissingNodesHeader, strings.Join(words, ","))
	}
}

// MissingNodesFrom returns the ids in the MissingNodesHeader that get returns.
func MissingNodesFrom(get func(name string) string) (ids []uint64) {
	for word := range strings.SplitSeq(get(MissingNodesHeader), ",") {
		if id, err := strconv.ParseUint(word, 10, 64); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
