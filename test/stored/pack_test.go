package stored

import (
	"archive/tar"
	"errors"
	"os"

	"github.com/klauspost/compress/zstd"
)

// pack writes a folder into a compressed archive. The archive is small because the WAL files
// and the disk space reserve file are mostly zeros.
func pack(folder, path string) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z, err := zstd.NewWriter(f, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	t := tar.NewWriter(z)
	return errors.Join(t.AddFS(os.DirFS(folder)), t.Close(), z.Close())
}
