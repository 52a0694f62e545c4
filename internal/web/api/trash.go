package api

import (
	"strconv"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/trash"
)

func trashRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/deletions/{name}", "Say what deleting a topic, queue or stream would do", func(c *call) (apitypes.Deletion, error) {
			return trash.For(c.ops).PlanDeletion(c.Context(), c.name())
		}).needs("delete on the object"),
		withResult("GET /v1/trash", "List the deleted objects of all vhosts that can be restored", func(c *call) ([]apitypes.Trashed, error) {
			return trash.For(c.ops).Trash(c.Context())
		}),
		withBodyAndResult("POST /v1/trash/{name}/restore", "Restore the object that has this id in the trash", restoreTrashed),
		plain("DELETE /v1/trash/{name}", "Erase the object that has this id in the trash", eraseTrashed),
	}
}

func permanentParam() parameter { return flagParam("permanent", "Do not keep it in the trash.") }

// permanent reads permanentParam, and notes it in the audit log.
func (c *call) permanent() (bool, error) {
	permanent, err := c.flag("permanent")
	if permanent {
		c.concerns("%s, permanently", c.name())
	}
	return permanent, err
}

// trashed returns the object whose id is in the path.
func (c *call) trashed() (*trash.Entry, error) {
	id, err := strconv.ParseUint(c.name(), 10, 64)
	if err != nil {
		return nil, wrong("%q is not the id of an object in the trash", c.name())
	}
	t, err := trash.For(c.ops).Trashed(id)
	if err == nil {
		c.concerns("'%s' in vhost '%s', id %d", t.Name, t.Tenant, id)
	}
	return t, err
}

func restoreTrashed(c *call, how apitypes.Restore) (apitypes.Restored, error) {
	t, err := c.trashed()
	if err != nil {
		return apitypes.Restored{}, err
	}
	c.concerns("'%s' in vhost '%s', id %d, %+v", t.Name, t.Tenant, t.ID, how)
	return trash.For(c.ops).Restore(c.Context(), t, how)
}

func eraseTrashed(c *call) error {
	t, err := c.trashed()
	if err != nil {
		return err
	}
	return trash.For(c.ops).Erase(c.Context(), t)
}

// trashing describes the headers that call.reportTrash sets.
func (r endpoint) trashing() endpoint {
	r.responseHeaders = []parameter{
		numberParam(apitypes.TrashIDHeader, "Set if the object went to the trash: its id there."),
		textParam(apitypes.TrashExpiresHeader, "It is erased at this time (RFC 3339), or earlier if a disk fills up."),
		textParam(apitypes.TrashRestoreHeader, "An administrator undoes the deletion with a POST to this path."),
	}
	return r
}

// reportTrash tells the client that a deleted object is in the trash, unless t is nil.
func (c *call) reportTrash(t *apitypes.InTrash) {
	if t != nil {
		t.SetHeaders(c.w.Header().Set)
	}
}

// deleting returns the handler of a deletion that has only permanentParam.
func deleting(remove func(c *call, permanent bool) (*apitypes.InTrash, error)) func(*call) error {
	return func(c *call) error {
		permanent, err := c.permanent()
		if err != nil {
			return err
		}
		trash, err := remove(c, permanent)
		c.reportTrash(trash)
		return err
	}
}
