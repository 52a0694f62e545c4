package seaweed

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/polylog-mq/polylog/test/harness"
)

// The server's bucket, and the keys of its only user.
const (
	Bucket    = "polylog"
	AccessKey = "polylog-test"
	SecretKey = "polylog-test-secret"
)

const identities = `{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],
	"credentials":[{"accessKey":"` + AccessKey + `","secretKey":"` + SecretKey + `"}]}]}`

// Start starts SeaweedFS with one bucket, and returns the address of its S3 server.
func Start(t *testing.T) string {
	if _, err := exec.LookPath("weed"); err != nil {
		harness.Missing(t, "SeaweedFS's program weed is not on PATH; .ci/install shows how to install it")
	}
	dir, address := t.TempDir(), harness.Reserve(t)
	log, err := os.Create(filepath.Join(dir, "log"))
	check(t, err)
	defer log.Close()
	cmd := exec.Command("weed", arguments(t, dir, address)...)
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
		<-ended
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the end of SeaweedFS's log:\n%s", text[max(0, len(text)-8000):])
		}
	})

	c, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1})
	check(t, err)
	harness.Eventually(t, func() error {
		select {
		case <-ended:
			t.Fatal("SeaweedFS has exited")
		default:
		}
		harness.LoopbackSockets(t, cmd.Process.Pid)
		if t.Failed() {
			t.FailNow()
		}
		created := c.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{}) // it fails from the second time on
		if _, err := c.PutObject(t.Context(), Bucket, "ready", strings.NewReader("yes"), 3, minio.PutObjectOptions{}); err != nil {
			return fmt.Errorf("creating the bucket: %v; writing to it: %w", created, err) //nolint:errorlint // created may be nil
		}
		return nil
	})
	if harness.LoopbackSockets(t, cmd.Process.Pid) == 0 || t.Failed() {
		t.Fatal("SeaweedFS must have sockets, and only on loopback")
	}
	return address
}

// arguments binds every listener to a reserved port of 127.0.0.1, or turns it off. By
// default SeaweedFS binds the machine's address, and it can send usage statistics. The flags are
// those of the version in .ci/install.
func arguments(t *testing.T, dir, s3Address string) []string {
	port := func(address string) string {
		_, number, err := net.SplitHostPort(address)
		check(t, err)
		return number
	}
	users := filepath.Join(dir, "users.json")
	check(t, os.WriteFile(users, []byte(identities), 0o600))
	args := []string{
		"server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-dir=" + dir, "-master.volumeSizeLimitMB=64", "-volume.max=100",
		"-s3", "-s3.port.iceberg=0", "-s3.port=" + port(s3Address), "-s3.config=" + users,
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

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
