package metadata

import (
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// AuthorPrincipal returns the author of a definition as a principal to which the rules for any address apply.
func AuthorPrincipal(user string) access.Principal {
	return access.Principal{Name: user, Host: access.Any}
}

// UserHasDenial reports whether a user has a denial on any topic or exchange, from any address. It takes no lock.
func (x *Metadata) UserHasDenial(user string) bool {
	return len(atomicptr.Load(&x.users).Denials(AuthorPrincipal(user), "", access.Topic, access.Exchange)) > 0
}
