package server

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKubernetesZone(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		labels, ok := map[string]string{"/api/v1/nodes/zoned": `"topology.kubernetes.io/zone":"eu-1a"`, "/api/v1/nodes/bare": ""}[r.URL.Path]
		if !ok || r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = io.WriteString(w, `{"kind":"Node","metadata":{"labels":{`+labels+`}}}`)
	}))
	defer api.Close()
	account := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	for name, content := range map[string][]byte{"token": []byte("secret\n"), "ca.crt": ca} {
		if err := os.WriteFile(filepath.Join(account, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for node, want := range map[string]string{"zoned": "eu-1a <nil>", "bare": "has no label", "forbidden": "allowed to get nodes"} {
		zone, err := kubernetesZone(t.Context(), api.Listener.Addr().String(), account, node)
		if got := fmt.Sprint(zone, " ", err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", node, got, want)
		}
	}
}
