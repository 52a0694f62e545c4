package command

import "fmt"

// NameNodes returns a text such as "node 2" or "nodes 2,3".
func NameNodes(ids []uint64) string {
	if len(ids) == 1 {
		return "node " + JoinNumbers(ids)
	}
	return "nodes " + JoinNumbers(ids)
}

// WarnIfPartial says on stderr which nodes the client's last list leaves out. what names the entries, such as "connections".
func (a *Invocation) WarnIfPartial(c *APIClient, what string) {
	if len(c.Missing) > 0 {
		fmt.Fprintf(a.Err, "warning: no answer from %s: %s there are not listed\n", NameNodes(c.Missing), what)
	}
}
