package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestRevokeReportsWhatItRemoved(t *testing.T) {
	stored := []apitypes.Rule{{
		PrincipalType: "Group",
		Principal:     "ops",
		Permission:    "allow",
		Operation:     "read",
		Resource:      "topic",
		Name:          "t",
		Host:          "*",
	}}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			_ = json.NewEncoder(w).Encode(stored)
			return
		}
		var gone []apitypes.Rule
		_ = json.NewDecoder(r.Body).Decode(&gone)
		stored = slices.DeleteFunc(stored, func(r apitypes.Rule) bool { return slices.Contains(gone, r) })
		w.WriteHeader(http.StatusNoContent)
	}))
	defer api.Close()
	for _, x := range []struct {
		user, out string
		warns     bool
	}{{"ops", "revoke: 0 rules\n", true}, {"Group:ops", "revoke: 1 rule\n", false}, {"Group:ops", "revoke: 0 rules\n", true}} {
		var out, errs bytes.Buffer
		app := &App{In: strings.NewReader(""), Out: &out, Err: &errs, Environ: []string{"POLYLOG_HTTP=" + api.URL}}
		code := app.Run(t.Context(), []string{"permission", "revoke", x.user, "read", "--topic", "t"})
		if code != 0 || out.String() != x.out || strings.Contains(errs.String(), "1 rule not found") != x.warns {
			t.Errorf("revoke %s: exit %d, %q, %q", x.user, code, &out, &errs)
		}
	}
}
