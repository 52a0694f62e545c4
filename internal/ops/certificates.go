package ops

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/health"
)

// FirstExpiry describes the certificate that expires first. The code is "" if it remains valid for the given days.
func FirstExpiry(listeners []Listener, now time.Time, days int) (_ health.Code, message string) {
	listeners = slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool { return l.Expires.IsZero() })
	if len(listeners) == 0 {
		return "", "no listener uses TLS"
	}
	first := slices.MinFunc(listeners, func(a, b Listener) int { return a.Expires.Compare(b.Expires) })
	whose, day := "the certificate of "+first.Protocol+" at "+first.Address, first.Expires.UTC().Format(time.DateOnly)
	switch {
	case first.Expires.Before(now):
		return health.CertificateExpired, whose + " expired on " + day
	case first.Expires.Before(now.AddDate(0, 0, days)):
		return health.CertificateExpiring, whose + " expires on " + day
	}
	return "", "all are valid until " + day
}
