package tiers

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/test/harness"
)

var (
	azurite = flag.String("azurite", "", "the program azurite-blob, which emulates Azure Blob Storage")
	fakeGCS = flag.String("fake-gcs", "", "the program fake-gcs-server, which emulates Google Cloud Storage")
)

const (
	azureAccount = "acme"
	azureSecret  = "the key of the storage account"
)

// TestAzurite runs against an emulator that checks signatures and checksums.
func TestAzurite(t *testing.T) {
	key := base64.StdEncoding.EncodeToString([]byte(azureSecret))
	server := startEmulator(t, *azurite, []string{"AZURITE_ACCOUNTS=" + azureAccount + ":" + key}, func(host, port string) []string {
		return []string{"--blobHost", host, "--blobPort", port, "--inMemoryPersistence", "--disableTelemetry", "--silent"}
	})
	create(t, createContainer(t, server), http.StatusCreated)
	at := func(location string) string {
		return "azblob://" + location + "?account=" + azureAccount + "&endpoint=" + server + "/" + azureAccount
	}
	testEmulator(t, at, bucket.Credentials{AzureKey: key}, "--tier-azure-key-file", tempFile(t, key+"\r\n"))
	wrong := tempFile(t, base64.StdEncoding.EncodeToString([]byte("another key")))
	check(t, contains(harness.Refuses(t, "--restore-from", at("polylog"), "--restore-mode", "copy", "--tier-azure-key-file", wrong), denied))
}

// TestFakeGCS runs against an emulator that checks checksums, but accepts any token.
func TestFakeGCS(t *testing.T) {
	server := startEmulator(t, *fakeGCS, nil, func(host, port string) []string {
		return []string{"-scheme", "http", "-host", host, "-port", port, "-backend", "memory", "-log-level", "error"}
	})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server+"/storage/v1/b", strings.NewReader(`{"name":"polylog"}`))
	check(t, err)
	create(t, r, http.StatusOK)
	key := serviceAccountKey(t)
	at := func(location string) string { return "gs://" + location + "?endpoint=" + server }
	testEmulator(t, at, bucket.Credentials{GoogleKey: key}, "--tier-google-key-file", tempFile(t, key))
}

// testEmulator uses the bucket "polylog", directly and through servers with the given flags.
func testEmulator(t *testing.T, at func(location string) string, credentials bucket.Credentials, flags ...string) {
	open := func(t *testing.T, location string) bucket.Bucket {
		b, err := bucket.Open(at(location), bucket.Access{Credentials: credentials})
		check(t, err)
		return b
	}
	buckettest.Conformance(t, func(t *testing.T) bucket.Bucket { return open(t, "polylog/"+rand.Text()) })
	buckettest.AllFail(t.Context(), t, open(t, "missing"), "a", bucket.ErrNoBucket)
	t.Run("reads", func(t *testing.T) { testEveryReader(t, at("polylog/reads"), flags...) })
	t.Run("restore", func(t *testing.T) { testRestore(t, at("polylog/restore"), flags...) })
}

// startEmulator runs a program on a port of loopback, and returns its URL.
func startEmulator(t *testing.T, program string, environment []string, arguments func(host, port string) []string) string {
	if program == "" {
		t.Skip("run by make clouds, which installs the emulator")
	}
	dir, address := t.TempDir(), harness.Reserve(t)
	host, port, err := net.SplitHostPort(address)
	check(t, err)
	log, err := os.Create(filepath.Join(dir, "log"))
	check(t, err)
	defer log.Close()
	cmd := exec.Command(program, arguments(host, port)...)
	// It must find neither the user's configuration nor credentials in the environment.
	cmd.Env = append([]string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}, environment...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it ends by being killed
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the end of the emulator's log:\n%s", text[max(0, len(text)-8000):])
		}
	})
	harness.Eventually(t, func() error { return equal("having a socket", harness.LoopbackSockets(t, cmd.Process.Pid) > 0, true) })
	return "http://" + address
}

// create sends the request that creates a bucket.
func create(t *testing.T, r *http.Request, status int) {
	response, err := http.DefaultClient.Do(r)
	check(t, err)
	defer response.Body.Close()
	check(t, equal("the status of creating the bucket", response.StatusCode, status))
}

func createContainer(t *testing.T, server string) *http.Request {
	const path, version = "/" + azureAccount + "/polylog", "2021-12-02"
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, server+path+"?restype=container", http.NoBody)
	check(t, err)
	now := time.Now().UTC().Format(http.TimeFormat)
	mac := hmac.New(sha256.New, []byte(azureSecret))
	fmt.Fprintf(mac, "PUT%sx-ms-date:%s\nx-ms-version:%s\n/%s%s\nrestype:container",
		strings.Repeat("\n", 12), now, version, azureAccount, path)
	r.Header.Set("X-Ms-Date", now)
	r.Header.Set("X-Ms-Version", version)
	r.Header.Set("Authorization", "SharedKey "+azureAccount+":"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return r
}

// serviceAccountKey returns a key file whose tokens come from a server on loopback.
func serviceAccountKey(t *testing.T) string {
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"access_token":"any","token_type":"Bearer","expires_in":3600}`)
	}))
	t.Cleanup(tokens.Close)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	private := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return fmt.Sprintf(`{"type":"service_account","client_email":"polylog@example.com","private_key":%q,"token_uri":%q}`, private, tokens.URL)
}
