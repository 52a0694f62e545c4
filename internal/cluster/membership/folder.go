package membership

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

const (
	folderFile = "cluster.json"
	folderTemp = "cluster.json.new"
	folderForm = 1

	category vfs.DiskWriteCategory = "polylog-cluster"
)

// identity is what a node must know before it can read the log (docs/format/member.md).
type identity struct {
	Format  int           `json:"format"`
	Cluster uuid.UUID     `json:"cluster"`
	Node    record.NodeID `json:"node,omitempty"` // 0 while a join request is unanswered
	// Key is the node's private key, Certificate its certificate, and Authority the issuer's.
	Key         []byte `json:"key"`
	Certificate []byte `json:"certificate,omitempty"`
	Authority   []byte `json:"authority,omitempty"`
	// Founding holds the certificate authority's private key while this node founds a cluster,
	// until that key is in the metadata log.
	Founding []byte `json:"founding,omitempty"`
	// Starts counts the node's starts; see member.Start.
	Starts uint64 `json:"starts"`
	// Outdated is set if the folder was found to be an old copy. The node is then no longer a
	// member.
	Outdated bool `json:"outdated,omitempty"`
	// Diverged is set with Outdated if the node has committed entries that differ from the
	// majority's.
	Diverged bool `json:"diverged,omitempty"`
	// Damage says why the node's data is unusable, if the next start is to rebuild the node.
	Damage string `json:"damage,omitempty"`
	// Successor is the private key of the node that replaces this one in a rebuild. Once it is
	// set, the data may be partly moved aside, and this identity is never used in Raft again.
	Successor []byte `json:"successor,omitempty"`
	// Bound is the address on which the node listens for peers; Advertise is the address that
	// they dial.
	Bound     string `json:"listen"`
	Advertise string `json:"advertise"`
	// Shards are the data shards of the cluster that was joined.
	Shards []record.ShardID `json:"shards,omitempty"`
	// Gateway is set if the node has no replica of any of them.
	Gateway bool `json:"gateway,omitempty"`
	// Sparse is set if the node began without replicas, as a fourth or later node.
	Sparse bool `json:"sparse,omitempty"`
	// Nodes holds the other nodes' last known addresses.
	Nodes map[record.NodeID]string `json:"nodes,omitempty"`
	// DivergedNodes are the other nodes that are known to have stopped as diverged.
	DivergedNodes []record.NodeID `json:"divergedNodes,omitempty"`
	// Abandoned holds the addresses of the nodes that 'cluster recover' has removed from the
	// cluster.
	Abandoned []string `json:"abandoned,omitempty"`
}

// Folder is the cluster-related part of a data folder. A standalone node has no such data. It
// is not safe for concurrent use.
type Folder struct {
	env *Environment
	fs  vfs.FS
	dir string
	identity
}

// OpenFolder reads a data folder's cluster identity. The store has already locked the folder.
// The folder and its Manager run in the given environment.
func OpenFolder(env *Environment, fs vfs.FS, dir string) (*Folder, error) {
	f := &Folder{env: env, fs: fs, dir: dir}
	path := fs.PathJoin(dir, folderFile)
	file, err := fs.Open(path)
	if oserror.IsNotExist(err) {
		return f, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the node's identity: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFile))
	err = errors.Join(err, file.Close())
	if err == nil {
		err = json.Unmarshal(text, &f.identity)
	}
	if err == nil && f.Format != folderForm {
		err = fmt.Errorf("it has format %d, this version knows %d", f.Format, folderForm)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the node's identity from %s: %w", path, err)
	}
	return f, nil
}

// Member reports whether the node has joined or begun to found a cluster.
func (f *Folder) Member() bool { return f.Node != 0 }

// save replaces the file atomically and durably.
func (f *Folder) save() error {
	f.Format = folderForm
	text, err := json.MarshalIndent(&f.identity, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding the node's identity: %w", err)
	}
	temp := f.fs.PathJoin(f.dir, folderTemp)
	file, err := f.fs.Create(temp, category)
	if err != nil {
		return fmt.Errorf("writing the node's identity: %w", err)
	}
	if own, ok := file.(interface{ Chmod(mode os.FileMode) error }); ok { // in-memory files have no mode
		err = own.Chmod(0o600) // the file holds private keys
	}
	if err == nil {
		_, err = file.Write(append(text, '\n'))
	}
	if err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	if err == nil {
		err = f.fs.Rename(temp, f.fs.PathJoin(f.dir, folderFile))
	}
	if err == nil {
		err = f.syncDir()
	}
	if err != nil {
		return fmt.Errorf("writing the node's identity: %w", err)
	}
	return nil
}

func (f *Folder) syncDir() error {
	d, err := f.fs.OpenDir(f.dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// start durably increments the node's start counter; see Manager.Begin.
func (f *Folder) start() (nonce uint64, err error) {
	if !f.Member() || f.Founding != nil {
		return 0, nil
	}
	f.Starts++
	if fault.On(fault.ForgetStart) {
		return newNonce()
	}
	if err := f.save(); err != nil {
		return 0, err
	}
	return newNonce()
}

// newNonce returns a random non-zero number.
func newNonce() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, fmt.Errorf("generating a nonce: %w", err)
	}
	return binary.LittleEndian.Uint64(b[:]) | 1, nil
}

// needKey creates the node's key if it has none. The key is saved durably, since the
// cluster may admit it even if the reply never arrives.
func (f *Folder) needKey() (err error) {
	if f.Key != nil {
		return nil
	}
	if f.Key, err = transport.NewKey(rand.Reader); err != nil {
		return err
	}
	return f.save()
}

// admitted durably stores the cluster's admission.
func (f *Folder) admitted(a *transport.Admission) error {
	f.Cluster, f.Node, f.Certificate, f.Authority, f.Shards, f.Nodes = a.Cluster, a.Node, a.Certificate, a.Authority, a.Shards, a.Nodes
	f.Gateway, f.Sparse = a.Gateway, a.Sparse
	return f.save()
}

// found makes the node the founding member of a new cluster. Until the founding is complete,
// the certificate authority's key is stored only in the folder.
func (f *Folder) found(id [16]byte, node record.NodeID) (member.Authority, error) {
	if err := f.needKey(); err != nil {
		return member.Authority{}, err
	}
	if f.Founding == nil {
		a, err := transport.NewAuthority(id, rand.Reader)
		if err != nil {
			return a, err
		}
		public, err := transport.PublicKey(f.Key)
		if err != nil {
			return a, err
		}
		if f.Certificate, err = transport.Vouch(a, id, "", node, public); err != nil {
			return a, err
		}
		f.Cluster, f.Node, f.Authority, f.Founding = id, node, a.Certificate, a.Key
	}
	return member.Authority{Certificate: f.Authority, Key: f.Founding}, f.save()
}

func (f *Folder) founded() error {
	f.Founding = nil
	return f.save()
}

// info returns the node's description of itself.
func (f *Folder) info(of func(peers string) member.Info) member.Info {
	i := of(f.Advertise)
	i.Peers, i.Level = f.Advertise, f.env.Level
	return i
}

// self returns the identity that the node presents to its peers.
func (f *Folder) self(nonce uint64) transport.Self {
	return transport.Self{
		Cluster: f.Cluster, Node: f.Node, Key: f.Key, Certificate: f.Certificate, Authority: f.Authority,
		Count: f.Starts, Nonce: nonce, Address: f.Advertise,
	}
}
