package console

// unknownStatus is the status of a queue or group whose figures lie in a silent shard.
var unknownStatus = status{"off", "Unknown", "its shard does not answer", 0}

// findSilent finds the shards whose figures the page must show as unknown.
func (q *request) findSilent() { q.silent = q.logs().FindSilent(q.Context()) }

// confirmEmpty returns an error if a list is empty while a shard is silent. The node has no replica
// of that shard, so it cannot tell whether the shard holds anything.
func (q *request) confirmEmpty(empty bool) error {
	if !empty {
		return nil
	}
	return q.silent.Err()
}
