// Command image writes a container image that holds nothing but the binary and its licences, as a file
// for "docker load" and "podman load". It needs no registry and no daemon.
package main

import (
	"archive/tar"
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// user runs the server in the container; the data folder belongs to it.
const user = 65532

func main() {
	binary := flag.String("binary", "", "the static binary for Linux")
	licenses := flag.String("licenses", "", "folder with LICENSE and THIRD-PARTY-LICENSES")
	arch := flag.String("arch", "amd64", "its processor, as Go names it")
	tag := flag.String("tag", "polylog:latest", "name of the image")
	version := flag.String("version", "", "version, for the image's labels")
	out := flag.String("out", "image.tar", "file to write")
	flag.Parse()
	if err := write(*binary, *licenses, *arch, *tag, *version, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func write(binary, licenses, arch, tag, version, out string) error {
	ref, err := name.NewTag(tag)
	if err != nil {
		return fmt.Errorf("the image's name: %w", err)
	}
	files, err := contents(binary, licenses)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil })
	if err != nil {
		return fmt.Errorf("make the layer: %w", err)
	}
	image, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		return fmt.Errorf("add the layer: %w", err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		return fmt.Errorf("read the image's settings: %w", err)
	}
	config.OS, config.Architecture, config.Config = "linux", arch, settings(version)
	if image, err = mutate.ConfigFile(image, config); err != nil {
		return fmt.Errorf("set the image's settings: %w", err)
	}
	if err := tarball.WriteToFile(out, ref, image); err != nil {
		return fmt.Errorf("write the image: %w", err)
	}
	return nil
}

// settings returns the container's configuration. The server listens on all addresses, since
// loopback is unreachable from outside the container. The published ports decide who can
// connect.
func settings(version string) v1.Config {
	return v1.Config{
		User:       fmt.Sprintf("%d:%d", user, user),
		Entrypoint: []string{"/polylog"},
		Cmd:        []string{"serve"},
		WorkingDir: "/",
		Env: []string{
			"PATH=/", "POLYLOG_DATA_DIR=/data", "POLYLOG_INSECURE=true",
			"POLYLOG_KAFKA_LISTEN=0.0.0.0:9092", "POLYLOG_AMQP_LISTEN=0.0.0.0:5672",
			"POLYLOG_AWS_LISTEN=0.0.0.0:4566", "POLYLOG_REDIS_LISTEN=0.0.0.0:6379", "POLYLOG_HTTP_LISTEN=0.0.0.0:15672",
			"POLYLOG_REGISTRY_LISTEN=0.0.0.0:8081", "POLYLOG_SQL_LISTEN=0.0.0.0:8088", "POLYLOG_KAFKA_ADVERTISE=localhost:9092",
		},
		ExposedPorts: map[string]struct{}{
			"9092/tcp": {}, "5672/tcp": {}, "4566/tcp": {}, "6379/tcp": {}, "8081/tcp": {}, "8088/tcp": {}, "15672/tcp": {},
			"1883/tcp": {}, "15675/tcp": {}, "61613/tcp": {}, "15674/tcp": {}, // MQTT and STOMP, once they are turned on
		},
		Volumes:    map[string]struct{}{"/data": {}},
		StopSignal: "SIGTERM",
		Labels: map[string]string{
			"org.opencontainers.image.title":    "polylog",
			"org.opencontainers.image.source":   "https://github.com/polylog-mq/polylog",
			"org.opencontainers.image.licenses": "Apache-2.0",
			"org.opencontainers.image.version":  version,
		},
	}
}

// contents returns the image's files as a tar archive, without times, so that the same
// binary makes the same image.
func contents(binary, licenses string) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range []struct {
		header tar.Header
		source string // empty for a folder
	}{
		{tar.Header{Typeflag: tar.TypeReg, Name: "polylog", Mode: 0o755}, binary},
		{tar.Header{Typeflag: tar.TypeDir, Name: "licenses/", Mode: 0o755}, ""},
		{tar.Header{Typeflag: tar.TypeReg, Name: "licenses/LICENSE", Mode: 0o644}, filepath.Join(licenses, "LICENSE")},
		{tar.Header{Typeflag: tar.TypeReg, Name: "licenses/THIRD-PARTY-LICENSES", Mode: 0o644}, filepath.Join(licenses, "THIRD-PARTY-LICENSES")},
		{tar.Header{Typeflag: tar.TypeDir, Name: "data/", Mode: 0o750, Uid: user, Gid: user}, ""},
		{tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777}, ""},
	} {
		if err := add(w, &f.header, f.source); err != nil {
			return nil, fmt.Errorf("add %s: %w", f.header.Name, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("end the archive: %w", err)
	}
	return b.Bytes(), nil
}

// add writes an entry with the contents of the file source, or without contents if source is "".
func add(w *tar.Writer, header *tar.Header, source string) (err error) {
	var body []byte
	if source != "" {
		if body, err = os.ReadFile(source); err != nil {
			return err
		}
	}
	header.Size = int64(len(body))
	if err := w.WriteHeader(header); err != nil {
		return err
	}
	_, err = w.Write(body)
	return err
}
