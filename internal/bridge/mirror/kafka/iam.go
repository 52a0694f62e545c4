package kafka

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
)

// Role provides the temporary keys of the node's AWS role: that of its pod (web identity), container or instance. It
// asks for them on first use, and again before they expire. Any goroutine may use it.
type Role struct{ keys *credentials.Credentials }

// NewRole returns a Role that makes its requests through a transport. It does no I/O.
func NewRole(transport http.RoundTripper) *Role {
	return &Role{credentials.New(&credentials.IAM{Client: &http.Client{Transport: transport, Timeout: connectTimeout}})}
}

func (r *Role) auth(context.Context) (aws.Auth, error) {
	v, err := r.keys.GetWithContext(nil)
	if err != nil {
		return aws.Auth{}, fmt.Errorf("cannot get the keys of this node's role: %w", err)
	}
	return aws.Auth{AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken}, nil
}

// iamMechanism logs in with the address's keys, or without any with the role, which may be nil. The password of
// temporary keys is SECRET:TOKEN; AWS's secret keys have no colon.
func iamMechanism(a *source.Address, role *Role) (sasl.Mechanism, error) {
	switch {
	case a.User+a.Password != "":
		secret, token, _ := strings.Cut(a.Password, ":")
		return aws.Auth{AccessKey: a.User, SecretKey: secret, SessionToken: token}.AsManagedStreamingIAMMechanism(), nil
	case role == nil:
		return nil, errors.New("AWS_MSK_IAM needs an access key, unless the server's setting connect.node-credentials allows the node's role")
	}
	return aws.ManagedStreamingIAM(role.auth), nil
}
