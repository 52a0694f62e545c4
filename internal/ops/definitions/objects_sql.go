package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// statementInfo is a type, a stream, a table or a persistent query of SQL.
type statementInfo struct {
	Vhost string `json:"vhost,omitempty"`
	sql.Exported
}

// statementFields returns the JSON fields of statementInfo, so that an import accepts all that an export writes.
func statementFields() string {
	var names []string
	for _, f := range reflect.VisibleFields(reflect.TypeFor[statementInfo]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func (e *exporting) statements() (list []statementInfo) {
	for _, vhost := range e.vhosts {
		all, err := e.node.SQL().Export(shard.TenantKey(vhost))
		for _, x := range all {
			list = append(list, statementInfo{e.named(vhost), x})
		}
		e.err = cmp.Or(e.err, err)
	}
	return list
}

// definition executes the statement with the rights of its owner. The importing user is an
// administrator, who could give the query to any user anyway. A query whose owner is gone is created
// but does not run, because it would otherwise gain the importing user's rights.
func (x *statementInfo) definition(im *importing) definition {
	vhost := im.vhostOf(x.Vhost)
	what := called("SQL statement", fmt.Sprintf("%.80s", x.Statement), vhost)
	return definition{what, func(ctx context.Context) error {
		if im.plan != nil {
			session := im.sql.NewSession(im.who, vhost)
			maps.Copy(session.Properties, x.Properties)
			_, err := session.Parse(x.Statement)
			return cmp.Or(err, errNotCompared)
		}
		exported, who, owner := x.Exported, im.who, im.who
		switch named := im.broker.Metadata.AccessSnapshot().LoggedIn(im.who, x.Owner); {
		case x.OwnerDeleted || x.Owner != "" && !named.Stored:
			exported.OwnerDeleted = true
		case x.Owner != "":
			who, owner = named, named
		case who.Name == access.GuestName && who.Loopback:
			// The CLI logs in as guest by default, and deleting that user must not stop the query. The
			// client is on this machine, so it could have created the same query without a login.
			owner = access.Principal{Tenant: who.Tenant, Host: who.Host, Loopback: true}
		}
		err := im.sql.NewSession(who, vhost).Import(ctx, exported, owner)
		if e, ok := errors.AsType[*sql.Error](err); ok && e.Kind == sql.Unavailable {
			return fmt.Errorf("%w: %w", broker.ErrUnavailable, err)
		}
		if err == nil && exported.OwnerDeleted {
			im.note(what, importWarning{fmt.Errorf("its owner '%s' was deleted or does not exist here; only administrators can change it, "+
				"and a query stays stopped until ALTER QUERY names an owner", x.Owner)})
		}
		return err
	}}
}
