package registry

import (
	"context"
	"errors"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// failure is the body of an error response. The status is the first three digits of the code.
type failure struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (f *failure) Error() string { return f.Message }

// The codes that handlers use directly.
const (
	codeUnauthenticated = 40101
	codeDenied          = 40301
	codeInvalidVersion  = 42202
	codeStore           = 50001
	codeUnavailable     = 50002
)

// codes maps the errors of lower layers to the API's codes. All others get codeStore.
var codes = []struct {
	err  error
	code int
}{
	{access.ErrDenied, codeDenied},
	{broker.ErrUnknownTenant, http.StatusNotFound},
	{subject.ErrUnknownSubject, 40401},
	{subject.ErrUnknownVersion, 40402},
	{subject.ErrUnknownSchema, 40403},
	{subject.ErrSubjectDeleted, 40404},
	{subject.ErrSubjectLive, 40405},
	{subject.ErrVersionDeleted, 40406},
	{subject.ErrVersionLive, 40407},
	{registry.ErrNoConfig, 40408},
	{registry.ErrNoMode, 40409},
	{registry.ErrIncompatible, http.StatusConflict},
	{subject.ErrAssociated, 40904},
	{subject.ErrInvalidAssociation, 42212},
	{registry.ErrInvalidSchema, 42201},
	{registry.ErrInvalidConfig, 42203},
	{subject.ErrInvalidMode, 42204},
	{subject.ErrNotPermitted, 42205},
	{subject.ErrFull, 42205},
	{broker.ErrUpgradeUnfinished, 42205},
	{subject.ErrReferenced, 42206},
	{registry.ErrIDMismatch, 42207},
	{subject.ErrInvalidSubject, 42208},
	{registry.ErrSchemaTooLarge, 42209},
	{subject.ErrConflict, codeUnavailable},
	{broker.ErrUnavailable, codeUnavailable},
	{broker.ErrNotLeader, codeUnavailable},
	{broker.ErrUnknownFate, codeUnavailable},
	{broker.ErrBusy, codeUnavailable},
	{broker.ErrClosed, codeUnavailable},
	{context.DeadlineExceeded, codeUnavailable},
}

func failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	for _, row := range codes {
		if errors.Is(err, row.err) {
			return &failure{row.code, err.Error()}
		}
	}
	return &failure{codeStore, err.Error()}
}

// fail answers with an error.
func fail(w http.ResponseWriter, err error) {
	f := failureOf(err)
	status := f.Code
	if status >= 1000 {
		status /= 100
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
	}
	w.WriteHeader(status)
	_ = writeJSON(w, f) // fails only if the client disconnected
}

// Forbidden answers with status 403 and the reason, in the registry's format.
func Forbidden(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", contentType)
	fail(w, &failure{codeDenied, why})
}

// Unavailable answers with status 503 and the reason, in the API's format.
func Unavailable(w http.ResponseWriter, why string) {
	w.Header().Set("Content-Type", contentType)
	fail(w, &failure{http.StatusServiceUnavailable, why})
}
