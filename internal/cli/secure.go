package cli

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

// secured holds the TLS flags.
type secured struct {
	on            bool
	ca, cert, key string // PEM files, "" for none
}

// tlsFlags adds the TLS flags and --profile, which every command that connects to a server has.
func (a *App) tlsFlags(cmd *cobra.Command, s *secured) {
	f := cmd.Flags()
	f.BoolVar(&s.on, "tls", a.env(tlsEnv, "") != "", "use TLS; also "+tlsEnv+"=1. The other --tls flags imply it")
	f.StringVar(&s.ca, "tls-ca", a.env(tlsCAEnv, ""), "PEM file of the certificate authorities to trust instead of the system's; also "+tlsCAEnv)
	f.StringVar(&s.cert, "tls-cert", a.env(tlsCertEnv, ""), "PEM file of the client certificate; also "+tlsCertEnv)
	f.StringVar(&s.key, "tls-key", a.env(tlsKeyEnv, ""), "PEM file of the client certificate's key; also "+tlsKeyEnv)
	f.String("profile", a.env(profileEnv, ""), "take addresses, login and TLS from this profile instead of the current one; also "+profileEnv)
	completeFlag(cmd, "profile", a.completeProfiles)
}

// config loads the certificate files. It returns nil if TLS is off.
func (s *secured) config() (*tls.Config, error) {
	if !s.on && s.ca == "" && s.cert == "" && s.key == "" {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	var err error
	if s.ca != "" {
		if c.RootCAs, err = listen.Authorities(vfs.Default, s.ca); err != nil {
			return nil, hinted{err, "--tls-ca names a PEM file of certificates", exitUsage}
		}
	}
	if s.cert != "" || s.key != "" {
		pair, err := listen.Pair(vfs.Default, s.cert, s.key)
		if err != nil {
			return nil, hinted{err, "--tls-cert and --tls-key name the PEM files of a certificate and of its key", exitUsage}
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
