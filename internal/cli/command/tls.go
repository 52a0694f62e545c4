package command

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// The environment variables for the TLS flags.
const (
	tlsEnv     = "POLYLOG_TLS"
	tlsCAEnv   = "POLYLOG_TLS_CA"
	tlsCertEnv = "POLYLOG_TLS_CERT"
	tlsKeyEnv  = "POLYLOG_TLS_KEY"
)

// TLSFlags holds the TLS flags.
type TLSFlags struct {
	on            bool
	CA, cert, key string // PEM files, "" for none
}

// tlsFlags adds the TLS flags and --profile, which every command that connects to a server has.
func (a *Invocation) tlsFlags(cmd *cobra.Command, s *TLSFlags) {
	f := cmd.Flags()
	f.BoolVar(&s.on, "tls", a.Getenv(tlsEnv, "") != "", "use TLS; also "+tlsEnv+"=1. The other --tls flags imply it")
	f.StringVar(&s.CA, "tls-ca", a.Getenv(tlsCAEnv, ""),
		"PEM file of the certificate authorities to trust instead of the system's; also "+tlsCAEnv)
	f.StringVar(&s.cert, "tls-cert", a.Getenv(tlsCertEnv, ""), "PEM file of the client certificate; also "+tlsCertEnv)
	f.StringVar(&s.key, "tls-key", a.Getenv(tlsKeyEnv, ""), "PEM file of the client certificate's key; also "+tlsKeyEnv)
	f.String("profile", a.Getenv(ProfileEnv, ""), "take addresses, login and TLS from this profile instead of the current one; also "+ProfileEnv)
	CompleteFlag(cmd, "profile", a.CompleteProfiles)
}

// Config loads the certificate files. It returns nil if TLS is off.
func (s *TLSFlags) Config() (*tls.Config, error) {
	if !s.on && s.CA == "" && s.cert == "" && s.key == "" {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	var err error
	if s.CA != "" {
		if c.RootCAs, err = listen.Authorities(vfs.Default, s.CA); err != nil {
			return nil, HintedError{err, "--tls-ca names a PEM file of certificates", ExitUsage}
		}
	}
	if s.cert != "" || s.key != "" {
		pair, err := listen.Pair(vfs.Default, s.cert, s.key)
		if err != nil {
			return nil, HintedError{err, "--tls-cert and --tls-key name the PEM files of a certificate and of its key", ExitUsage}
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// distrusted returns a hint for a failed TLS handshake, or "" for any other error.
func distrusted(err error) string {
	// A TLS client talking to a plaintext server, or the reverse, sees a malformed record or an
	// EOF.
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "the server does not use TLS on this port: remove the TLS flags and variables, or use its TLS port"
	}
	if errors.Is(err, kafkaclient.ErrUnreachable) && errors.Is(err, io.EOF) {
		return "the server closed the connection, perhaps because only one side uses TLS: add or remove --tls, or use its other port"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "--tls-ca or " + tlsCAEnv + " names the server's certificate authority"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "the server's certificate is not valid for the name used to reach it"
	}
	return ""
}
