//go:build !unix

package osfs

// RestrictNewFiles does nothing on systems without a umask.
func RestrictNewFiles() {}
