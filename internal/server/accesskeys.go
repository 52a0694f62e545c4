package server

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Access keys sign requests to Amazon's services, and verifying a signature needs the
// secret itself. So secrets are stored encrypted, with the encryption key in a separate
// file; docs/adr/0024-access-keys.md says what this protects against.

// vaultFile is the default file of the encryption key, in the data folder.
const vaultFile = "secrets.key"

// vaultKey is the length of the key, in bytes: AES-256.
const vaultKey = 32

// accessKeys are the access keys with their secrets. All methods may be called from any
// goroutine.
type accessKeys struct {
	broker *broker.Broker
	key    []byte // the AES key from which v.seal was built
	seal   cipher.AEAD
	opened sync.Map // decrypted *secret, by access key id
}

// secret is an access key's decrypted secret.
type secret struct {
	of   *access.AccessKey // immutable
	text []byte
}

// openVault reads the encryption key, or creates the default key file if it is missing.
func openVault(fs vfs.FS, dir, file string, b *broker.Broker) (*accessKeys, error) {
	path := file
	if path == "" {
		path = fs.PathJoin(dir, vaultFile)
	}
	key, err := readVaultKey(fs, path)
	if errors.Is(err, os.ErrNotExist) && file == "" {
		key = make([]byte, vaultKey)
		_, _ = rand.Read(key) // it never fails
		err = writeVaultKey(fs, dir, key)
	}
	if err != nil {
		return nil, fmt.Errorf("the key for the secrets of access keys, %s: %w", path, err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("the key for the secrets of access keys: %w", err)
	}
	seal, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("the key for the secrets of access keys: %w", err)
	}
	return &accessKeys{broker: b, key: key, seal: seal}, nil
}

func readVaultKey(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(f), 1<<10))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	key, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil || len(key) != vaultKey {
		return nil, fmt.Errorf("it must have %d hexadecimal digits", 2*vaultKey)
	}
	return key, nil
}

// sharedVaultKey returns the encryption key for a joining node. A key that the operator keeps
// outside the data folder is not shared, since the other node would store it in its data
// folder.
func (s *Server) sharedVaultKey() []byte {
	if s.opts.Config.AWS.SecretsKey != "" {
		return nil
	}
	return s.keys.key
}

// keepVaultKey stores the key of the cluster that this node joins, unless a setting names a file.
func (s *Server) keepVaultKey(key []byte) error {
	if s.opts.Config.AWS.SecretsKey != "" {
		return nil
	}
	return writeVaultKey(s.opts.FS, s.opts.Config.Data.Dir, key)
}

// writeVaultKey durably writes the key into the data folder.
func writeVaultKey(fs vfs.FS, dir string, key []byte) error {
	return replaceFile(fs, dir, vaultFile, []byte(hex.EncodeToString(key)+"\n"))
}

// replaceFile durably and atomically writes a file that only its owner may read.
func replaceFile(fs vfs.FS, dir, name string, data []byte) error {
	path := fs.PathJoin(dir, name)
	f, err := fs.Create(path+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if own, ok := f.(interface{ Chmod(mode os.FileMode) error }); ok { // in-memory files have no mode
		err = own.Chmod(0o600)
	}
	if err == nil {
		_, err = f.Write(data)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(path+".new", path); err != nil {
		return err
	}
	folder, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// Any implements aws.Keys.
func (v *accessKeys) Any() bool { return v.broker.Metadata.HasAccessKeys() }

// Key implements aws.Keys.
func (v *accessKeys) Key(id string) (k aws.Key, ok bool) {
	known := v.broker.Metadata.AccessKey(id)
	if known == nil {
		return k, false
	}
	before, _ := v.opened.Load(id)
	s, _ := before.(*secret)
	if s == nil || s.of != known {
		text, err := v.unseal(known)
		if err != nil {
			return k, false // it was encrypted with another key
		}
		s = &secret{known, text}
		v.opened.Store(id, s)
	}
	return aws.Key{Secret: s.text, User: known.User, Tenant: known.Tenant}, true
}

// about returns the associated data that binds an encrypted secret to its access key, so that a
// secret copied to another access key fails to decrypt.
func about(k *access.AccessKey) []byte {
	return []byte(k.ID + "\x00" + k.User + "\x00" + k.Tenant)
}

func (v *accessKeys) unseal(k *access.AccessKey) ([]byte, error) {
	n := v.seal.NonceSize()
	if len(k.Sealed) < n {
		return nil, errors.New("the secret is cut off")
	}
	return v.seal.Open(nil, k.Sealed[:n], k.Sealed[n:], about(k))
}

// CreateAccessKey creates an access key for a user in a tenant, and passes its id and secret to
// done. Only a mirror gets the secret again. If the given id or secret is "", a random one is
// generated. Errors: ErrUnknownUser, ErrUnknownTenant, ErrInvalidUser, ErrPolicy.
func (s *Server) CreateAccessKey(client shard.Client, k access.AccessKey, text string, done func(id, secret string, err error)) {
	v := s.keys
	random := make([]byte, 8+30+v.seal.NonceSize())
	_, _ = rand.Read(random) // it never fails
	if k.ID == "" {
		k.ID = "AKIA" + strings.ToUpper(hex.EncodeToString(random[:8]))
	}
	if text == "" {
		text = base64.RawStdEncoding.EncodeToString(random[8:38])
	}
	nonce := random[38:]
	if k.Tenant == metadata.DefaultTenant {
		k.Tenant = ""
	}
	k.Sealed = v.seal.Seal(slices.Clip(nonce), nonce, []byte(text), about(&k))
	v.broker.Metadata.PutAccessKey(client, k, func(err error) { done(k.ID, text, err) })
}

// AccessKeySecret implements ops.Node.
func (s *Server) AccessKeySecret(k *access.AccessKey) string {
	text, _ := s.keys.unseal(k) // it is empty after an error
	return string(text)
}
