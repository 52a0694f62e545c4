package bucket_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

var serviceAccountKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 1024) })

func startGoogle(t *testing.T, intercept interceptor) *cloud {
	c := startCloud(t, httptest.NewServer, intercept, serveGoogle)
	c.url = func(location string) string { return "gs://" + location + "?endpoint=" + c.server.URL }
	key, err := serviceAccountKey()
	if err != nil {
		t.Fatal(err)
	}
	private := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	c.key.GoogleKey = fmt.Sprintf(`{"type":"service_account","client_email":"polylog@example.com","private_key":%q,"token_uri":%q}`,
		private, c.server.URL+"/token")
	// A role's tokens come from the mock, whatever the environment of the test says.
	t.Setenv("GCE_METADATA_HOST", c.server.Listener.Addr().String())
	return c
}

// serveGoogle refuses without a message, so that a missing object cannot be told from a missing bucket.
func serveGoogle(c *cloud, w http.ResponseWriter, r *http.Request) {
	path, upload := strings.CutPrefix(r.URL.Path, "/upload")
	name, inBucket := strings.CutPrefix(path, "/storage/v1/b/logs/o")
	name = strings.TrimPrefix(name, "/")
	data, missing := c.objects.Get(r.Context(), name, 0, -1)
	switch {
	case path == "/token" && r.FormValue("assertion") != "",
		path == "/computeMetadata/v1/instance/service-accounts/default/token" && r.Header.Get("Metadata-Flavor") == "Google":
		c.issueToken(w)
	case r.Header.Get("Authorization") != "Bearer good":
		w.WriteHeader(http.StatusUnauthorized)
	case !inBucket, name != "" && missing != nil:
		w.WriteHeader(http.StatusNotFound)
	case upload:
		if err := storeAtGoogle(c, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	case name == "":
		objects, next := c.page(r, r.FormValue("pageToken"))
		fmt.Fprintf(w, `{"kind":"storage#objects","nextPageToken":%q,"items":[`, next)
		for _, o := range objects {
			fmt.Fprintf(w, `{"name":%q,"size":"%d","updated":"2001-09-09T01:46:40.123Z"}`, o.Key, o.Size)
		}
		fmt.Fprint(w, "]}")
	case r.Method == http.MethodDelete:
		c.objects.Delete(r.Context(), name)
		w.WriteHeader(http.StatusNoContent)
	default:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	}
}

func storeAtGoogle(c *cloud, r *http.Request) error {
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	parts := multipart.NewReader(r.Body, parameters["boundary"])
	var description struct {
		Name   string
		CRC32C []byte
	}
	part, err := parts.NextPart()
	if err == nil {
		err = json.NewDecoder(part).Decode(&description)
	}
	if err == nil {
		part, err = parts.NextPart()
	}
	if err != nil {
		return err
	}
	data, err := io.ReadAll(part)
	crc := binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	if err != nil || !bytes.Equal(crc, description.CRC32C) {
		return errors.New("the checksum does not match")
	}
	return c.objects.Put(r.Context(), description.Name, data)
}
