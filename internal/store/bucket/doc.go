// Package bucket is the object storage that holds tiered records and backups (ADR 49): a folder
// that all nodes share (file://), a bucket of S3 or a compatible store (s3://), a container of
// Azure (azblob://), or a bucket of Google (gs://).
//
// The interface has only the operations that all such stores implement alike. It has no
// multipart uploads, renames or conditional writes.
//
// A Target is a bucket that a connector writes to.
//
// Every failure matches one of the package's errors with errors.Is, and its message names the
// operation, the object and the cause. A call whose context ended also matches the context's
// error.
package bucket
