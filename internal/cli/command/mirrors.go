package command

// The environment variables with the logins for another cluster and its schema registry.
const (
	FromUserEnv     = "POLYLOG_FROM_USER"
	RegistryUserEnv = "POLYLOG_REGISTRY_USER"
)

// MirrorNotice describes a topic, queue or stream that has not opened.
const MirrorNotice = "a read-only mirror of another cluster; it opens with 'polylog mirror promote' or 'failover'"

// MirrorRemarks says whether a list has a read-only mirror. Only then does it get a column that marks them.
type MirrorRemarks bool

// Columns returns the headings of the list.
func (r MirrorRemarks) Columns(names ...string) []string {
	if r {
		return append(names, "REMARK")
	}
	return names
}

// Cells returns the cells of one row of the list.
func (r MirrorRemarks) Cells(mirrored bool, cells ...any) []any {
	if r {
		return append(cells, TextIf("read-only mirror", mirrored))
	}
	return cells
}
