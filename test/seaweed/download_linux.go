package seaweed

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Download copies the objects whose keys have a prefix into a folder, and returns the paths of the
// copies. It keeps a copy that is newer than its object and has the same size.
func Download(ctx context.Context, address, prefix, dir string) (paths []string, err error) {
	transport := &http.Transport{DisableCompression: true}
	defer transport.CloseIdleConnections()
	c, err := minio.New(address, &minio.Options{
		Creds:     credentials.NewStaticV4(AccessKey, SecretKey, ""),
		Region:    "us-east-1",
		Transport: transport,
	})
	if err != nil {
		return nil, err
	}
	for o := range c.ListObjectsIter(ctx, Bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return nil, fmt.Errorf("listing %q: %w", prefix, o.Err)
		}
		path := filepath.Join(dir, o.Key)
		paths = append(paths, path)
		if copied, err := os.Stat(path); err == nil && copied.Size() == o.Size && copied.ModTime().After(o.LastModified) {
			continue
		}
		if err := c.FGetObject(ctx, Bucket, o.Key, path, minio.GetObjectOptions{}); err != nil {
			return nil, fmt.Errorf("downloading %q: %w", o.Key, err)
		}
	}
	return paths, nil
}
