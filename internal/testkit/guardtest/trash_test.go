package guardtest

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheTrashIsAudited(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.define("PUT /v1/topics/binned", "")
	id := n.Broker().Metadata.Topic("binned").ID
	for _, route := range []string{
		"DELETE /v1/topics/binned",
		"POST /v1/trash/%d/restore",
		"DELETE /v1/topics/binned",
		"DELETE /v1/trash/%d",
	} {
		n.define(strings.Replace(route, "%d", fmt.Sprint(id), 1), "{}")
	}
	if log := n.auditLog(); strings.Count(log, fmt.Sprintf(`"target":"'binned' in vhost '/', id %d`, id)) != 2 {
		t.Errorf("the audit log does not name the object of the restore and the erasure:\n%s", log)
	}
}
