package store

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// VerifyObject reads a whole object from the bucket and checks every byte of it. Errors:
// ErrDamaged, also if the object is missing, ErrNewerFormat, and the bucket's.
func VerifyObject(ctx context.Context, b bucket.Bucket, o Object) error {
	data, err := o.get(ctx, b, 0, int64(o.Size)+1)
	if err == nil {
		_, err = o.walk(data, func(*blockInfo, *objectBlock) {})
	}
	return err
}

// get reads a range of the object. A missing object is damage, and also matches
// bucket.ErrNotFound.
func (o *Object) get(ctx context.Context, b bucket.Bucket, pos, length int64) ([]byte, error) {
	data, err := b.Get(ctx, o.Key, pos, length)
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, fmt.Errorf("%w: %w", bucket.ErrNotFound, o.damaged(0, "it is not in the bucket"))
	}
	return data, err
}

// DumpObject checks a file that holds a copy of an object, and prints its blocks and runs.
func DumpObject(fs vfs.FS, path string, w io.Writer) error {
	file, err := fs.Open(path)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(io.LimitReader(file, 2*maxObjectBytes))
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	o := Object{Key: path, Size: uint32(len(data))}
	f, err := o.parseFooter(data)
	if err != nil {
		return err
	}
	o.Partition, o.First, o.Last = f.partition, f.first, f.last
	fmt.Fprintf(w, "object of partition %d, offsets %d-%d, %d bytes\n", o.Partition, o.First, o.Last, o.Size)
	t, err := o.walk(data, func(info *blockInfo, b *objectBlock) {
		fmt.Fprintf(w, "block at %d bytes %d offsets %d-%d largest time %d last id %d-%d\n",
			info.pos, info.size, info.first, info.last, info.maxTime, uint64(info.lastID.Time), info.lastID.Seq)
		for i := range b.runs {
			fmt.Fprintf(w, "  %s\n", &b.runs[i])
		}
	})
	if err == nil {
		fmt.Fprintf(w, "transaction markers at %v\n", t.markers)
	}
	return err
}
