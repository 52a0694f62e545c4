package transport

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Request is a node's request to join. It is sent once, as JSON, so that later versions
// can add fields.
type Request struct {
	// Secret is an invitation's secret. Proof shows that the node knows the cluster's
	// shared secret, without revealing it.
	Secret []byte      `json:"secret,omitempty"`
	Proof  []byte      `json:"proof,omitempty"`
	Info   member.Info `json:"info"`
	// Replaces is the node that the joining node replaces, 0 if none.
	Replaces record.NodeID `json:"replaces,omitempty"`
	// Gateway asks to join without data shards. An older version ignores it.
	Gateway bool `json:"gateway,omitempty"`
	// Rebuild is set by a member that cannot use its data. The member puts its own id in
	// Replaces, and authenticates with its existing key. Successor is the public key of the new
	// node that is to replace the member; if Successor is empty, the member only asks whether
	// the cluster can do without its data.
	Rebuild   bool   `json:"rebuild,omitempty"`
	Successor []byte `json:"successor,omitempty"`

	// Key is the node's public key; Vouched means that its proof is valid. The receiver sets
	// both; neither is sent.
	Key     []byte `json:"-"`
	Vouched bool   `json:"-"`
}

// Admission is the reply to a Request.
type Admission struct {
	Cluster [16]byte      `json:"cluster"`
	Node    record.NodeID `json:"node"`
	// Certificate is the new node's certificate, Authority its issuer's.
	Certificate []byte `json:"certificate"`
	Authority   []byte `json:"authority"`
	// Nodes holds the addresses of all nodes; Shards lists the data shards.
	Nodes  map[record.NodeID]string `json:"nodes"`
	Shards []record.ShardID         `json:"shards"`
	// Level is the data format that the joining node must have. The earliest release omits it.
	Level uint32 `json:"level,omitempty"`
	// Gateway is set if the node was admitted as a gateway.
	Gateway bool `json:"gateway,omitempty"`
	// Sparse is set if the node begins without replicas, because the cluster has three nodes already.
	Sparse bool `json:"sparse,omitempty"`
	// SecretsKey encrypts the secrets of access keys; nil if the operator distributes it.
	SecretsKey []byte `json:"secretsKey,omitempty"`
	// Proof is the replying node's own proof, if the request had one.
	Proof []byte `json:"proof,omitempty"`
	// Empty: the node that was asked is in no cluster. Key is its public key.
	Empty bool   `json:"empty,omitempty"`
	Key   []byte `json:"key,omitempty"`
	// Refused, Way and Later are the fields of a Refusal.
	Refused string `json:"refused,omitempty"`
	Way     string `json:"way,omitempty"`
	Later   bool   `json:"later,omitempty"`
}

// Refusal is why a node cannot join.
type Refusal struct {
	Reason string
	// Way is advice for the operator, if the refusing node has any.
	Way string
	// Later: a retry may succeed.
	Later bool
}

func (r *Refusal) Error() string { return r.Reason }

// Applicant is a node that wants to join.
type Applicant struct {
	// Key is the joining node's private key.
	Key []byte
	// Token is the node's invitation. If it is nil, the cluster's shared Secret is used.
	Token  *Token
	Secret []byte
	Request
}

// Join asks a node to admit this one. A *Refusal means that joining was refused; any
// other error, that no reply came.
func (a *Applicant) Join(ctx context.Context, address string) (*Admission, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	own, err := ownCertificate(a.Key, nil, nil)
	if err != nil {
		return nil, err
	}
	conn, err := dial(ctx, address, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolJoin}, Certificates: []tls.Certificate{own},
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection, or else a proof over the connection, does it
		VerifyConnection:   a.verify,
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(joinTime)); err != nil {
		return nil, fmt.Errorf("asking to join: %w", err)
	}
	state, r := conn.ConnectionState(), a.Request
	if a.Token != nil {
		r.Secret = a.Token.Secret[:]
	} else if r.Proof, err = prove(&state, a.Secret, "applicant"); err != nil {
		return nil, err
	}
	if err := writeJSON(conn.Conn, &r); err != nil {
		return nil, err
	}
	answer := &Admission{}
	if err := readJSON(conn.Conn, answer); err != nil {
		return nil, err
	}
	if answer.Refused != "" {
		return nil, &Refusal{answer.Refused, answer.Way, answer.Later}
	}
	if a.Token == nil {
		want, err := prove(&state, a.Secret, "node")
		if err != nil || !hmac.Equal(want, answer.Proof) {
			return nil, errors.Join(errors.New("the node that answers does not know the cluster's secret"), err)
		}
	}
	return answer, nil
}

// verify checks, before the secret is sent, that the peer belongs to the inviting
// cluster.
func (a *Applicant) verify(s tls.ConnectionState) error {
	if a.Token == nil {
		return nil
	}
	if len(s.PeerCertificates) < 2 || sha256.Sum256(s.PeerCertificates[1].Raw) != a.Token.Authority {
		return errStranger
	}
	_, err := vouched(s.PeerCertificates[1].Raw, s.PeerCertificates)
	return err
}

// prove returns a proof of knowing a secret, bound to this TLS connection. A man in the
// middle cannot relay it, because it has a different connection to each side.
func prove(s *tls.ConnectionState, secret []byte, who string) ([]byte, error) {
	bound, err := s.ExportKeyingMaterial("EXPORTER-polylog-join", []byte(who), sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("binding a proof to a connection: %w", err)
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write(bound)
	return mac.Sum(nil), nil
}

// admit answers a join request.
func (p *Peers) admit(conn *tls.Conn) {
	answer, err := p.admission(conn)
	if err != nil {
		answer = &Admission{Refused: err.Error(), Later: true}
		if r, ok := errors.AsType[*Refusal](err); ok {
			answer.Way, answer.Later = r.Way, r.Later
		}
		if answer.Later { // the applicant retries, and logs a lasting failure itself
			p.o.Logger.Debug("a node cannot join yet", "from", host(conn), "reason", err)
		} else {
			p.complain("a node that wants to join is refused", "from", host(conn), err)
		}
	}
	if err := writeJSON(conn, answer); err != nil {
		p.o.Logger.Debug("answering who wants to join", "error", err)
	}
}

func (p *Peers) admission(conn *tls.Conn) (*Admission, error) {
	if err := conn.SetDeadline(time.Now().Add(joinTime)); err != nil {
		return nil, fmt.Errorf("letting a node in: %w", err)
	}
	r, state := &Request{}, conn.ConnectionState()
	if err := readJSON(conn, r); err != nil {
		return nil, err
	}
	var err error
	if r.Key, err = shownKey(state.PeerCertificates); err != nil {
		return nil, err
	}
	if len(r.Proof) > 0 {
		want, err := prove(&state, p.o.Secret, "applicant")
		r.Vouched = err == nil && len(p.o.Secret) > 0 && hmac.Equal(want, r.Proof)
		if !r.Vouched {
			return nil, &Refusal{Reason: "it does not know the cluster's secret"}
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, joinTime)
	defer cancel()
	answer, err := p.o.Gate.Admit(ctx, r)
	if err == nil && r.Vouched {
		answer.Proof, err = prove(&state, p.o.Secret, "node")
	}
	return answer, err
}

func writeJSON(conn *tls.Conn, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encoding a join message: %w", err)
	}
	return writeBlock(conn, b)
}

func readJSON(conn *tls.Conn, v any) error {
	b, err := readBlock(conn, maxJoin)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("reading a join message: %w", err)
	}
	return nil
}
