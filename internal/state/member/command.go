package member

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Command is a command of the metadata group about members.
type Command interface {
	// AppendTo appends the logged form, to be read by DecodeCommand.
	AppendTo(dst []byte) []byte
	command()
}

type (
	// Found creates the cluster, with this node as its first member, so that others can join.
	// Errors: ErrFounded.
	Found struct {
		Node record.NodeID
		Key  []byte
		Authority
		Info
	}

	// Invite creates an invitation that is valid for InvitationTime. Secret is the hash of its
	// secret. Errors: ErrNotFounded, ErrTooMany.
	Invite struct{ Secret [32]byte }

	// Join adds a member and returns its id in Result. The node needs an invitation, unless the
	// member that it contacted has verified it (Vouched). A node with an existing member's key
	// gets that member's id again. Errors: ErrNotFounded, ErrInvitation, ErrRetired,
	// ErrUnknownNode (the node to replace does not exist), ErrTooMany, ErrInvalid.
	//
	// Gateway needs MovableReplicas. A gateway replaces only a gateway, which is retired at once.
	Join struct {
		Secret   [32]byte
		Vouched  bool
		Key      []byte
		Replaces record.NodeID
		Gateway  bool
		Info
	}

	// Start begins a node's next incarnation and returns its number in Result. Count increases
	// with each start and is stored in the node's data folder; Nonce is new at each start.
	// Errors: ErrOldFolder, ErrUnknownNode, ErrRetired.
	Start struct {
		Node         record.NodeID
		Count, Nonce uint64
		Info
	}

	// Place sets the nodes that hold a shard's replicas. After is the revision of the placement
	// that it was planned from. Leader and Move are as in Placement, and need MovableReplicas.
	// Errors: ErrStale, also if a voter has been released from the shard since; ErrInvalid.
	Place struct {
		Shard            record.ShardID
		After            uint32
		Voters, Learners []record.NodeID
		Leader           record.NodeID
		Move             Move
	}

	// Placed records that a shard's Raft group has reached the placement with this revision, so
	// that the removed replicas may be dropped. It needs MovableReplicas. Errors: ErrStale,
	// ErrInvalid.
	Placed struct {
		Shard    record.ShardID
		Revision uint32
	}

	// AddShards creates data shards with their first placements. Their ids follow the last placed
	// shard's without a gap. It needs MovableReplicas. Errors: ErrStale, ErrTooMany, ErrInvalid.
	AddShards struct{ Places []Place }

	// SetRetiring asks the planner to empty and retire a node, or cancels that. It needs MovableReplicas. Errors:
	// ErrUnknownNode, ErrRetired, or ErrInvalid if fewer than three nodes would stay.
	SetRetiring struct {
		Node     record.NodeID
		Retiring bool
	}

	// Retire removes a node permanently. Errors: ErrUnknownNode, or ErrInvalid while the node
	// holds a replica. With MovableReplicas, a learner of the metadata group also leaves that
	// group's placement, and IfRetiring makes the command fail with ErrStale after a cancellation.
	Retire struct {
		Node       record.NodeID
		IfRetiring bool
	}

	// Abandon retires all nodes except Keeper, which becomes the only replica of every shard.
	// The other nodes must be permanently lost. Errors: ErrUnknownNode, ErrRetired.
	Abandon struct{ Keeper record.NodeID }

	// SetLevel raises a cluster's feature level. ErrInvalid for a lower one.
	SetLevel struct{ Level uint32 }

	// SetLevelAlone is SetLevel for a node that is in no cluster. Errors: ErrFounded,
	// ErrInvalid.
	SetLevelAlone struct{ Level uint32 }

	// Dissolve forgets the nodes, the placements, the invitations and the authority, so that a
	// node that was restored from a backup is in no cluster. The feature level stays.
	Dissolve struct{}
)

func (*Found) command()         {}
func (*Invite) command()        {}
func (*Join) command()          {}
func (*Start) command()         {}
func (*Place) command()         {}
func (*Placed) command()        {}
func (*AddShards) command()     {}
func (*SetRetiring) command()   {}
func (*Retire) command()        {}
func (*SetLevel) command()      {}
func (*Abandon) command()       {}
func (*SetLevelAlone) command() {}
func (*Dissolve) command()      {}

// The first byte of a logged command. They are part of the log's format: never
// change one, and give a new form a new number.
const (
	kindFound    = 1
	kindInvite   = 2
	kindJoin     = 3
	kindStart    = 4
	kindPlace    = 5
	kindRetire   = 6
	kindSetLevel = 7
	kindAbandon  = 8

	// These came with MovableReplicas.
	kindSetLevelAlone    = 9
	kindDissolve         = 10
	kindJoinGateway      = 11
	kindPlaceMove        = 12
	kindPlaced           = 13
	kindAddShards        = 14
	kindSetRetiring      = 15
	kindRecover          = 20
	kindRetireIfRetiring = 16
)

func (i *Info) appendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendBytes(dst, i.Peers), i.Rack)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, i.Level), uint(len(i.Addresses)))
	for _, a := range i.Addresses {
		dst = codec.AppendBytes(codec.AppendBytes(dst, a.Protocol), a.Address)
	}
	return dst
}

func readInfo(r *codec.Reader) Info {
	i := Info{Peers: r.String(math.MaxInt32), Rack: r.String(math.MaxInt32), Level: uint32(r.Uvarint(math.MaxUint32))}
	for range r.Count(math.MaxInt32, 2) {
		i.Addresses = append(i.Addresses, Address{r.String(math.MaxInt32), r.String(math.MaxInt32)})
	}
	return i
}

func readKey(r *codec.Reader) []byte { return append([]byte{}, r.Bytes(math.MaxInt32)...) }

func readSecret(r *codec.Reader) (hash [32]byte) {
	b := r.Bytes(len(hash))
	if len(b) != len(hash) {
		r.Fail("a hash of %d bytes", len(b))
	}
	copy(hash[:], b)
	return hash
}

// AppendNodes appends a list of nodes.
func AppendNodes(dst []byte, nodes []record.NodeID) []byte {
	dst = codec.AppendUvarint(dst, uint(len(nodes)))
	for _, n := range nodes {
		dst = codec.AppendUvarint(dst, n)
	}
	return dst
}

// ReadNodes reads what AppendNodes has written. An empty list is nil.
func ReadNodes(r *codec.Reader) []record.NodeID {
	count := r.Count(math.MaxInt32, 1)
	if count == 0 {
		return nil
	}
	nodes := make([]record.NodeID, count)
	for i := range nodes {
		nodes[i] = readNode(r)
	}
	return nodes
}

func readNode(r *codec.Reader) record.NodeID { return record.NodeID(r.Uvarint(math.MaxUint64)) }

// AppendTo implements Command.
func (c *Found) AppendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendUvarint(append(dst, kindFound), c.Node), c.Key)
	dst = codec.AppendBytes(codec.AppendBytes(dst, c.Certificate), c.Authority.Key)
	return c.Info.appendTo(dst)
}

// AppendTo implements Command.
func (c *Invite) AppendTo(dst []byte) []byte {
	return codec.AppendBytes(append(dst, kindInvite), c.Secret[:])
}

// AppendTo implements Command.
func (c *Join) AppendTo(dst []byte) []byte {
	kind := byte(kindJoin)
	if c.Gateway {
		kind = kindJoinGateway
	}
	dst = codec.AppendBytes(append(dst, kind), c.Secret[:])
	dst = codec.AppendBytes(codec.AppendBool(dst, c.Vouched), c.Key)
	return c.Info.appendTo(codec.AppendUvarint(dst, c.Replaces))
}

// AppendTo implements Command.
func (c *Start) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, kindStart), c.Node), c.Count)
	return c.Info.appendTo(binary.LittleEndian.AppendUint64(dst, c.Nonce))
}

// AppendTo implements Command.
func (c *Place) AppendTo(dst []byte) []byte {
	if !c.needsMovableReplicas() {
		return c.appendMembers(append(dst, kindPlace))
	}
	return c.appendAll(append(dst, kindPlaceMove))
}

func (c *Place) needsMovableReplicas() bool { return c.Leader != 0 || c.Move != Move{} }

func (c *Place) appendMembers(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, c.Shard), c.After)
	return AppendNodes(AppendNodes(dst, c.Voters), c.Learners)
}

func (c *Place) appendAll(dst []byte) []byte {
	return c.Move.appendTo(codec.AppendUvarint(c.appendMembers(dst), c.Leader))
}

// readPlace reads what appendAll has written, or else what appendMembers has.
func readPlace(r *codec.Reader, all bool) Place {
	c := Place{Shard: readShard(r), After: readRevision(r), Voters: ReadNodes(r), Learners: ReadNodes(r)}
	if all {
		c.Leader, c.Move = readNode(r), readMove(r)
	}
	return c
}

func readShard(r *codec.Reader) record.ShardID { return record.ShardID(r.Uvarint(math.MaxUint32)) }

func readRevision(r *codec.Reader) uint32 { return uint32(r.Uvarint(math.MaxUint32)) }

func (m Move) appendTo(dst []byte) []byte {
	return append(codec.AppendUvarint(codec.AppendUvarint(dst, m.From), m.To), byte(m.Reason))
}

func readMove(r *codec.Reader) Move { return Move{readNode(r), readNode(r), Reason(r.Byte())} }

// AppendTo implements Command.
func (c *Placed) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(append(dst, kindPlaced), c.Shard), c.Revision)
}

// AppendTo implements Command.
func (c *AddShards) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindAddShards), uint(len(c.Places)))
	for i := range c.Places {
		dst = c.Places[i].appendAll(dst)
	}
	return dst
}

func readAddShards(r *codec.Reader) *AddShards {
	c := &AddShards{}
	for range r.Count(math.MaxInt32, 8) {
		c.Places = append(c.Places, readPlace(r, true))
	}
	return c
}

// AppendTo implements Command.
func (c *SetRetiring) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendUvarint(append(dst, kindSetRetiring), c.Node), c.Retiring)
}

// AppendTo implements Command.
func (c *Retire) AppendTo(dst []byte) []byte {
	kind := byte(kindRetire)
	if c.IfRetiring {
		kind = kindRetireIfRetiring
	}
	return codec.AppendUvarint(append(dst, kind), c.Node)
}

// AppendTo implements Command.
func (c *SetLevel) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, kindSetLevel), c.Level)
}

// AppendTo implements Command.
func (c *Abandon) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, kindAbandon), c.Keeper)
}

// AppendTo implements Command.
func (c *SetLevelAlone) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, kindSetLevelAlone), c.Level)
}

// AppendTo implements Command.
func (*Dissolve) AppendTo(dst []byte) []byte { return append(dst, kindDissolve) }

// DecodeCommand decodes a command without validating its fields: Apply rejects invalid input
// identically on every replica, and such input must not look like log corruption. It does not
// retain b.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var cmd Command
	switch kind := r.Byte(); kind {
	case kindFound:
		cmd = &Found{Node: readNode(&r), Key: readKey(&r), Authority: Authority{readKey(&r), readKey(&r)}, Info: readInfo(&r)}
	case kindInvite:
		cmd = &Invite{readSecret(&r)}
	case kindJoin, kindJoinGateway:
		cmd = &Join{
			Secret: readSecret(&r), Vouched: r.Bool(), Key: readKey(&r), Replaces: readNode(&r), Info: readInfo(&r),
			Gateway: kind == kindJoinGateway,
		}
	case kindStart:
		cmd = &Start{Node: readNode(&r), Count: r.Uvarint(math.MaxUint64), Nonce: readNonce(&r), Info: readInfo(&r)}
	case kindPlace, kindPlaceMove:
		cmd = new(readPlace(&r, kind == kindPlaceMove))
	case kindRecover:
		cmd = readRecover(&r)
	case kindPlaced:
		cmd = &Placed{readShard(&r), readRevision(&r)}
	case kindAddShards:
		cmd = readAddShards(&r)
	case kindSetRetiring:
		cmd = &SetRetiring{readNode(&r), r.Bool()}
	case kindRetire, kindRetireIfRetiring:
		cmd = &Retire{readNode(&r), kind == kindRetireIfRetiring}
	case kindSetLevel:
		cmd = &SetLevel{uint32(r.Uvarint(math.MaxUint32))}
	case kindSetLevelAlone:
		cmd = &SetLevelAlone{uint32(r.Uvarint(math.MaxUint32))}
	case kindDissolve:
		cmd = &Dissolve{}
	case kindAbandon:
		cmd = &Abandon{readNode(&r)}
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about members: %w", err)
	}
	return cmd, nil
}

func readNonce(r *codec.Reader) (n uint64) {
	for i := range 8 {
		n |= uint64(r.Byte()) << (8 * i)
	}
	return n
}
