package bucket_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

var azureCRC = crc64.MakeTable(0x9A6C9329AC4BC9B5)

func startAzure(t *testing.T, intercept interceptor) *cloud {
	c := startCloud(t, httptest.NewTLSServer, intercept, serveAzure)
	c.url = func(location string) string { return "azblob://" + location + "?account=acme&endpoint=" + c.server.URL }
	c.key = bucket.Credentials{AzureKey: base64.StdEncoding.EncodeToString([]byte("secret"))}
	// A role's tokens come from the mock, whatever the environment of the test says.
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("from-kubernetes"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", file)
	t.Setenv("AZURE_AUTHORITY_HOST", c.server.URL)
	t.Setenv("AZURE_TENANT_ID", "tenant")
	t.Setenv("AZURE_CLIENT_ID", "client")
	t.Setenv("AZURE_REGIONAL_AUTHORITY_NAME", "")
	return c
}

func refuseAtAzure(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	refuse(w, status, code)
}

func serveAzure(c *cloud, w http.ResponseWriter, r *http.Request) {
	container, name, _ := strings.Cut(r.URL.Path[1:], "/")
	authorization := r.Header.Get("Authorization")
	switch {
	case strings.HasSuffix(name, "/openid-configuration"):
		fmt.Fprintf(w, `{"issuer":"%[1]s/v2.0","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token"}`, c.server.URL+"/tenant")
	case name == "token" && r.FormValue("client_assertion") == "from-kubernetes" &&
		strings.HasPrefix(r.FormValue("scope"), "https://storage.azure.com/.default"):
		c.issueToken(w)
	case authorization != "Bearer good" && !strings.HasPrefix(authorization, "SharedKey acme:"):
		refuseAtAzure(w, http.StatusForbidden, "AuthenticationFailed")
	case container != "logs":
		refuseAtAzure(w, http.StatusNotFound, "ContainerNotFound")
	case name == "":
		objects, next := c.page(r, r.FormValue("marker"))
		writeAzurePage(w, objects, next)
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body)
		crc := binary.LittleEndian.AppendUint64(nil, crc64.Checksum(body, azureCRC))
		if r.Header.Get("X-Ms-Content-Crc64") != base64.StdEncoding.EncodeToString(crc) || r.ContentLength < 0 {
			refuseAtAzure(w, http.StatusBadRequest, "Crc64Mismatch")
			return
		}
		c.objects.Put(r.Context(), name, body)
		w.WriteHeader(http.StatusCreated)
	default:
		if data, err := c.objects.Get(r.Context(), name, 0, -1); err != nil {
			refuseAtAzure(w, http.StatusNotFound, "BlobNotFound")
		} else if r.Method == http.MethodDelete {
			c.objects.Delete(r.Context(), name)
			w.WriteHeader(http.StatusAccepted)
		} else {
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
		}
	}
}

// writeAzurePage begins with a byte order mark, as Azure does. An object with a negative size is a directory.
func writeAzurePage(w io.Writer, objects []bucket.Info, next string) {
	fmt.Fprint(w, "\ufeff"+`<?xml version="1.0" encoding="utf-8"?><EnumerationResults><Blobs>`)
	for _, o := range objects {
		kind := ""
		if o.Size < 0 {
			kind = "<ResourceType>directory</ResourceType>"
		}
		fmt.Fprintf(w, "<Blob><Name>%s</Name><Properties><Last-Modified>Sun, 09 Sep 2001 01:46:40 GMT</Last-Modified>"+
			"%s<Content-Length>%d</Content-Length></Properties></Blob>", o.Key, kind, max(o.Size, 0))
	}
	fmt.Fprintf(w, "</Blobs><NextMarker>%s</NextMarker></EnumerationResults>", next)
}

func TestAzureWithAHierarchicalNamespace(t *testing.T) {
	list := func(objects ...bucket.Info) bucket.Bucket {
		c := startAzure(t, func(w http.ResponseWriter, _ *http.Request) bool {
			writeAzurePage(w, objects, "")
			return true
		})
		return c.open("logs", c.key)
	}
	wantListing(t, list(bucket.Info{Key: "a", Size: -1}, bucket.Info{Key: "a/b"}), "a/b")
	unsorted := list(bucket.Info{Key: "a/b"}, bucket.Info{Key: "a-b"})
	if err := unsorted.List(t.Context(), "", func(bucket.Info) error { return nil }); !errors.Is(err, bucket.ErrInvalid) {
		t.Errorf("a listing in another order: %v", err)
	}
}

func TestAzureManagedIdentity(t *testing.T) {
	var c *cloud
	c = startAzure(t, func(w http.ResponseWriter, r *http.Request) bool {
		asks := r.URL.Path == "/identity" && r.FormValue("client_id") == "client" && r.FormValue("resource") == "https://storage.azure.com"
		if asks {
			c.issueToken(w)
		}
		return asks
	})
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", "")
	t.Setenv("IDENTITY_ENDPOINT", c.server.URL+"/identity")
	t.Setenv("IDENTITY_HEADER", "header")
	if err := c.open("logs", bucket.Credentials{Role: true}).Put(t.Context(), "a", nil); err != nil {
		t.Error(err)
	}
}
