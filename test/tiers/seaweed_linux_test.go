package tiers

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	s3Bucket    = "polylog"
	s3AccessKey = "polylog-test"
	s3SecretKey = "polylog-test-secret"
	// s3Identities is the configuration of the S3 server's only user.
	s3Identities = `{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],
		"credentials":[{"accessKey":"` + s3AccessKey + `","secretKey":"` + s3SecretKey + `"}]}]}`
)

// TestSeaweedFS runs against an S3 server that checks signatures. Each case has its own prefix.
func TestSeaweedFS(t *testing.T) {
	t.Parallel()
	address := startSeaweed(t)
	at := func(location string) string { return "s3://" + location + "?endpoint=http://" + address }
	keys := func(secret string) []string {
		return []string{"--tier-access-key", s3AccessKey, "--tier-secret-key-file", tempFile(t, secret)}
	}
	right, wrong := keys(s3SecretKey), keys("a wrong secret")
	for name, test := range map[string]func(*testing.T){
		"reads":   func(t *testing.T) { testEveryReader(t, at(s3Bucket+"/reads"), right...) },
		"restore": func(t *testing.T) { testRestore(t, at(s3Bucket+"/restore"), right...) },
		"hanging": func(t *testing.T) { testStopDuringARead(t, address, right) },
		"wrong credentials": func(t *testing.T) {
			location := at(s3Bucket + "/denied")
			n := start(t, append([]string{"--tier-url", location}, wrong...)...)
			n.awaitLog(denied)
			n.awaitOutput("tier status", denied)
			n.declare("events")
			n.write("events", tailRecords)
			check(t, readKafka(n, "events", 0, tailRecords))
			check(t, contains(harness.Refuses(t, append([]string{"--restore-from", location, "--restore-mode", "copy"}, wrong...)...), denied))
		},
		"missing bucket": func(t *testing.T) { // a restore only reads; SeaweedFS would create the bucket for a write
			check(t, contains(harness.Refuses(t, append([]string{"--restore-from", at("missing"), "--restore-mode", "copy"}, right...)...), noBucket))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// testStopDuringARead stops a server while a client waits for a bucket that does not answer. The
// harness allows less time for a stop than the server does for a read.
func testStopDuringARead(t *testing.T, address string, keys []string) {
	hanging := make(chan struct{})
	noteHanging, proxy := sync.OnceFunc(func() { close(hanging) }), httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, "/data/") {
			proxy.ServeHTTP(w, r)
			return
		}
		noteHanging()
		<-r.Context().Done()
	}))
	t.Cleanup(front.Close)
	n := start(t, append([]string{"--tier-url", "s3://" + s3Bucket + "/hanging?endpoint=" + front.URL}, keys...)...)
	n.declare("events")
	end := n.fill(1, "events")
	read := make(chan error, 1)
	go func() { read <- readRedis(n, "events", 0, end) }()
	select {
	case <-hanging:
	case err := <-read:
		t.Fatalf("the read has ended without asking the bucket: %v", err)
	}
	check(t, readKafka(n, "events", end-tailRecords, end))
	n.Stop()
	if <-read == nil {
		t.Error("the read has succeeded")
	}
}

// startSeaweed starts SeaweedFS with one bucket, and returns the address of its S3 server.
func startSeaweed(t *testing.T) string {
	if _, err := exec.LookPath("weed"); err != nil {
		harness.Missing(t, "SeaweedFS's program weed is not on PATH; .ci/run shows how to install it")
	}
	dir, address := t.TempDir(), harness.Reserve(t)
	log, err := os.Create(filepath.Join(dir, "log"))
	check(t, err)
	defer log.Close()
	cmd := exec.Command("weed", seaweedArguments(t, dir, address)...)
	// It must find neither the user's configuration nor credentials in the environment.
	cmd.Dir, cmd.Env, cmd.SysProcAttr = dir, []string{"HOME=" + dir}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it ends by being killed
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if <-ended; t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the end of SeaweedFS's log:\n%s", text[max(0, len(text)-8000):])
		}
	})

	c, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(s3AccessKey, s3SecretKey, ""), Region: "us-east-1", MaxRetries: 1})
	check(t, err)
	eventually(t, func() error {
		select {
		case <-ended:
			t.Fatal("SeaweedFS has exited")
		default:
		}
		if harness.LoopbackSockets(t, cmd.Process.Pid); t.Failed() {
			t.FailNow()
		}
		created := c.MakeBucket(t.Context(), s3Bucket, minio.MakeBucketOptions{}) // it fails from the second time on
		if _, err := c.PutObject(t.Context(), s3Bucket, "ready", strings.NewReader("yes"), 3, minio.PutObjectOptions{}); err != nil {
			return fmt.Errorf("creating the bucket: %v; writing to it: %w", created, err) //nolint:errorlint // created may be nil
		}
		return nil
	})
	if harness.LoopbackSockets(t, cmd.Process.Pid) == 0 || t.Failed() {
		t.Fatal("SeaweedFS must have sockets, and only on loopback")
	}
	return address
}

// seaweedArguments binds every listener to a reserved port of 127.0.0.1, or turns it off. By
// default SeaweedFS binds the machine's address, and it can send usage statistics. The flags are
// those of the version in .ci/run.
func seaweedArguments(t *testing.T, dir, s3Address string) []string {
	port := func(address string) string {
		_, number, err := net.SplitHostPort(address)
		check(t, err)
		return number
	}
	args := []string{
		"server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-dir=" + dir, "-master.volumeSizeLimitMB=64", "-volume.max=100",
		"-s3", "-s3.port.iceberg=0", "-s3.port=" + port(s3Address), "-s3.config=" + tempFile(t, s3Identities),
		"-filer.localSocket=" + filepath.Join(dir, "filer.sock"), "-s3.localSocket=" + filepath.Join(dir, "s3.sock"),
	}
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		if service != "s3" {
			args = append(args, "-"+service+".port="+port(harness.Reserve(t)))
		}
		grpc := port(harness.Reserve(t))
		args = append(args, "-"+service+".port.grpc="+grpc)
		t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + service + "-grpc-" + grpc + ".sock") }) // no flag moves it
	}
	return args
}
