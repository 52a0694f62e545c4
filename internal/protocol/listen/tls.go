package listen

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// Files names a TLS listener's PEM files. When any file changes, all files are reloaded for the
// next connection.
type Files struct {
	// Cert is the certificate chain, Key its private key.
	Cert, Key string
	// ClientCA is the file of certificate authorities for client certificates. If it is "",
	// clients are not asked for a certificate.
	ClientCA string
	// Require refuses clients without a certificate. Otherwise they must authenticate in
	// another way.
	Require bool
	// Protocols are those offered in the handshake (ALPN), by preference.
	Protocols []string
}

// Part is one of the files.
type Part string

// The parts. Each value is the last word of the setting that names the file.
const (
	Cert     Part = "cert"
	Key      Part = "key"
	ClientCA Part = "client-ca"
)

// FileError identifies an unusable file.
type FileError struct {
	Part Part
	Path string
	Err  error
}

func (e *FileError) Error() string { return e.Path + ": " + e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

var errNoCertificate = errors.New("it contains no PEM certificate")

// TLS loads the files and returns a listener configuration for TLS 1.2 and newer. The
// error is a *FileError. A failed reload is logged and keeps the previous
// configuration.
func TLS(fs vfs.FS, files Files, log *slog.Logger) (*tls.Config, error) {
	k := &reloader{fs: fs, files: files, log: log}
	seen := k.stat()
	config, err := k.load()
	if err != nil {
		return nil, err
	}
	k.seen, k.config = seen, config
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return k.current(), nil
		},
	}, nil
}

// Expires returns when the current certificate expires, or the zero time if there is none.
// config must come from the function TLS.
func Expires(config *tls.Config) time.Time {
	if config == nil {
		return time.Time{}
	}
	now, err := config.GetConfigForClient(nil)
	if err != nil || now.Certificates[0].Leaf == nil {
		return time.Time{}
	}
	return now.Certificates[0].Leaf.NotAfter
}

// Secure returns l with TLS, or as it is if there is no config.
func Secure(l net.Listener, config *tls.Config) net.Listener {
	if config == nil {
		return l
	}
	return tls.NewListener(belowTLSListener{l}, config)
}

// Certificate returns the client's verified certificate, or nil. A browser's certificate does not
// identify a page of another origin.
func Certificate(nc net.Conn) *x509.Certificate {
	if web, ok := nc.(*WebSocketConn); ok && web.otherOrigin {
		return nil
	}
	if s, _ := TLSState(nc); len(s.VerifiedChains) > 0 {
		return s.PeerCertificates[0]
	}
	return nil
}

// reloader caches the configuration and reloads it when the files change.
type reloader struct {
	fs    vfs.FS
	files Files
	log   *slog.Logger

	mu     sync.Mutex
	seen   [3]fileVersion
	config *tls.Config
}

// fileVersion tells one version of a file from another.
type fileVersion struct {
	at   time.Time
	size int64
}

// stat returns the files' modification times and sizes.
func (k *reloader) stat() (seen [3]fileVersion) {
	for i, path := range [...]string{k.files.Cert, k.files.Key, k.files.ClientCA} {
		if path == "" {
			continue
		}
		if info, err := k.fs.Stat(path); err == nil {
			seen[i] = fileVersion{info.ModTime(), info.Size()}
		}
	}
	return seen
}

// current returns the configuration for a connection that begins.
func (k *reloader) current() *tls.Config {
	k.mu.Lock()
	defer k.mu.Unlock()
	seen := k.stat()
	if seen == k.seen {
		return k.config
	}
	k.seen = seen // also if loading fails: fixing the files changes their versions again
	config, err := k.load()
	if err != nil {
		k.log.Warn("cannot reload the certificate; keeping the old one", "error", err)
		return k.config
	}
	k.log.Info("reloaded the certificate", "file", k.files.Cert)
	k.config = config
	return config
}

// load reads the files.
func (k *reloader) load() (*tls.Config, error) {
	pair, err := Pair(k.fs, k.files.Cert, k.files.Key)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, NextProtos: k.files.Protocols,
		// A session ticket would stay valid after its client's CA was removed.
		SessionTicketsDisabled: true,
	}
	if k.files.ClientCA == "" {
		return config, nil
	}
	if config.ClientCAs, err = Authorities(k.fs, k.files.ClientCA); err != nil {
		return nil, err
	}
	config.ClientAuth = tls.VerifyClientCertIfGiven
	if k.files.Require {
		config.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return config, nil
}

// Pair reads a certificate and its key from files in PEM. The error is a
// *FileError.
func Pair(fs vfs.FS, cert, key string) (tls.Certificate, error) {
	certPEM, err := read(fs, Cert, cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM, err := read(fs, Key, key)
	if err != nil {
		return tls.Certificate{}, err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(certPEM) {
		return tls.Certificate{}, &FileError{Cert, cert, errNoCertificate}
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return tls.Certificate{}, &FileError{Key, key, err}
	}
	return pair, nil
}

// Authorities reads CA certificates from a PEM file. The error is a *FileError.
func Authorities(fs vfs.FS, path string) (*x509.CertPool, error) {
	b, err := read(fs, ClientCA, path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(b) {
		return nil, &FileError{ClientCA, path, errNoCertificate}
	}
	return pool, nil
}

func read(fs vfs.FS, part Part, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, &FileError{part, path, err}
	}
	b, err := io.ReadAll(io.LimitReader(textfile.NewReader(f), maxPEM+1))
	if err == nil && len(b) > maxPEM {
		err = fmt.Errorf("it is larger than %d bytes", maxPEM)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, &FileError{part, path, err}
	}
	return b, nil
}
