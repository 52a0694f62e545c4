package command

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// RabbitMQ's API answers a failed login and a missing permission with the same status.
func TestHintAfterStatusUnauthorized(t *testing.T) {
	for reason, want := range map[string]string{"Login failed": "log in with", "Access refused.": "lacks permissions"} {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/exchanges/%2F/orders/publish", nil)
		request.SetBasicAuth("admin", "secret")
		body := []byte(`{"error":"not_authorised","reason":"` + reason + `"}`)
		err := RefusedBy(&http.Response{StatusCode: http.StatusUnauthorized, Request: request}, body)
		if e, _ := errors.AsType[HintedError](err); !strings.Contains(e.Hint, want) {
			t.Errorf("%s: the hint is %q, want %q", reason, e.Hint, want)
		}
	}
}
