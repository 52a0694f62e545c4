package member

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// State is the cluster's membership. It is not safe for concurrent use: it belongs to the
// metadata group's loop.
type State struct {
	snapshot *Snapshot
	pages    *page.Set[pageKey]
}

// invitation is an open or used invitation. It is kept until it expires.
type invitation struct {
	until record.LogTime
	node  record.NodeID // the node that used it, or 0
}

// Result is the result of a command.
type Result struct {
	// Node is the id of the node that joined.
	Node record.NodeID
	// Incarnation is the incarnation that a Start began.
	Incarnation uint64
	// Revision is the new revision after a Place.
	Revision uint32
}

// New returns the state of a node on its own. The pages of a checkpoint may follow.
func New() *State {
	s := &State{snapshot: &Snapshot{invitations: map[[32]byte]invitation{}}}
	s.pages = page.New(s.encodePage)
	return s
}

// Snapshot returns the members as of now.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Apply carries out a command at a log time, or changes nothing and returns one of
// the errors of this package.
func (s *State) Apply(now record.LogTime, cmd Command) (Result, error) {
	switch cmd := cmd.(type) {
	case *Found:
		return Result{}, s.found(cmd)
	case *SetLevelAlone:
		return Result{}, s.setLevelAlone(cmd.Level)
	case *Dissolve:
		s.dissolve()
		return Result{}, nil
	}
	if !s.snapshot.Founded() {
		return Result{}, ErrNotFounded
	}
	switch cmd := cmd.(type) {
	case *Invite:
		return Result{}, s.invite(now, cmd)
	case *Join:
		return s.join(now, cmd)
	case *Start:
		return s.start(now, cmd)
	case *Place:
		return s.place(cmd)
	case *Placed:
		return Result{}, s.placed(cmd)
	case *AddShards:
		return Result{}, s.addShards(cmd)
	case *SetRetiring:
		return Result{}, s.setRetiring(cmd)
	case *Retire:
		return Result{}, s.retire(cmd)
	case *Recover:
		return Result{}, s.recover(cmd)
	case *Abandon:
		return Result{}, s.abandon(cmd)
	case *SetLevel:
		return Result{}, s.setLevel(cmd.Level)
	}
	return Result{}, nil
}

// root changes the cluster-wide fields and marks their page dirty.
func (s *State) root(change func(next *Snapshot)) {
	page.Touch(s.pages, pageKey{kind: pageRoot})
	next := *s.snapshot
	change(&next)
	s.snapshot = &next
}

// put replaces or adds a node.
func (s *State) put(n *Node) {
	page.Touch(s.pages, pageKey{kind: pageNode, id: uint64(n.ID)})
	next := *s.snapshot
	next.nodes = maps.Clone(next.nodes)
	if next.nodes == nil {
		next.nodes = map[record.NodeID]*Node{}
	}
	next.nodes[n.ID] = n
	next.index()
	s.snapshot = &next
}

func (s *State) found(cmd *Found) error {
	switch {
	case s.snapshot.Founded():
		return ErrFounded
	case cmd.Node == 0 || cmd.Node > MaxNodeID || !isKey(cmd.Key) || !isKey(cmd.Certificate) || !isKey(cmd.Authority.Key):
		return fmt.Errorf("%w: the node id or key is invalid", ErrInvalid)
	}
	if err := cmd.Info.check(); err != nil {
		return err
	}
	s.root(func(next *Snapshot) {
		next.authority, next.founder, next.last, next.level = cmd.Authority, cmd.Node, cmd.Node, max(cmd.Level, 1)
	})
	s.put(&Node{ID: cmd.Node, Key: cmd.Key, Info: cmd.Info, Incarnation: 1}) // the founder is already running
	return nil
}

func isKey(b []byte) bool { return len(b) > 0 && len(b) <= MaxKeyLen }

func (s *State) invite(now record.LogTime, cmd *Invite) error {
	invitations := s.editInvitations()
	for _, hash := range s.outdated(now) {
		page.Touch(s.pages, pageKey{kind: pageInvitation, hash: hash})
		delete(invitations, hash)
	}
	if len(invitations) >= MaxInvitations {
		return fmt.Errorf("%w invitations are open: %d", ErrTooMany, MaxInvitations)
	}
	s.setInvitation(cmd.Secret, invitation{until: now + InvitationTime})
	return nil
}

func (s *State) setInvitation(hash [32]byte, i invitation) {
	page.Touch(s.pages, pageKey{kind: pageInvitation, hash: hash})
	s.editInvitations()[hash] = i
}

// editInvitations gives the state a new snapshot, and returns its invitations to be changed.
func (s *State) editInvitations() map[[32]byte]invitation {
	next := *s.snapshot
	next.invitations = maps.Clone(next.invitations)
	s.snapshot = &next
	return next.invitations
}

// outdated returns the expired invitations, in a deterministic order.
func (s *State) outdated(now record.LogTime) (hashes [][32]byte) {
	for hash, i := range s.snapshot.invitations {
		if i.until <= now {
			hashes = append(hashes, hash)
		}
	}
	slices.SortFunc(hashes, func(a, b [32]byte) int { return slices.Compare(a[:], b[:]) })
	return hashes
}

func (s *State) join(now record.LogTime, cmd *Join) (Result, error) {
	if n := s.snapshot.ByKey(cmd.Key); n != nil && !fault.On(fault.JoinTwice) { // a retry after a lost response
		if n.Retired {
			return Result{}, ErrRetired
		}
		return Result{Node: n.ID}, nil
	}
	open, ok := s.snapshot.invitations[cmd.Secret]
	switch {
	case !cmd.Vouched && (!ok || open.node != 0 || open.until <= now):
		return Result{}, ErrInvitation
	case !isKey(cmd.Key):
		return Result{}, fmt.Errorf("%w: a key of %d bytes", ErrInvalid, len(cmd.Key))
	case len(s.snapshot.Nodes()) >= MaxNodes || s.snapshot.last >= MaxNodeID:
		return Result{}, fmt.Errorf("%w nodes: a cluster has at most %d", ErrTooMany, MaxNodes)
	}
	if old := s.snapshot.Node(cmd.Replaces); cmd.Replaces != 0 && (old == nil || old.Retired) {
		return Result{}, fmt.Errorf("%w: %d, which was to be replaced", ErrUnknownNode, cmd.Replaces)
	}
	if cmd.Gateway && !s.snapshot.AllowsGateways() || cmd.Replaces != 0 && s.snapshot.IsGateway(cmd.Replaces) != cmd.Gateway {
		return Result{}, fmt.Errorf("%w: a gateway needs feature level %d, and replaces or is replaced by only a gateway",
			ErrInvalid, MovableReplicas.Level())
	}
	if err := cmd.Info.check(); err != nil {
		return Result{}, err
	}
	if cmd.Gateway && cmd.Replaces != 0 {
		if err := s.retire(&Retire{Node: cmd.Replaces}); err != nil {
			return Result{}, err
		}
	}
	id := s.snapshot.last + 1
	s.root(func(next *Snapshot) { next.last = id })
	s.put(&Node{ID: id, Key: cmd.Key, Info: cmd.Info, Replaces: cmd.Replaces, Gateway: cmd.Gateway})
	if !cmd.Vouched {
		s.setInvitation(cmd.Secret, invitation{open.until, id})
	}
	return Result{Node: id}, nil
}

// living returns a node that has not been retired.
func (s *State) living(id record.NodeID) (*Node, error) {
	n := s.snapshot.Node(id)
	switch {
	case n == nil:
		return nil, fmt.Errorf("%w: %d", ErrUnknownNode, id)
	case n.Retired:
		return nil, fmt.Errorf("%w: %d", ErrRetired, id)
	}
	return n, nil
}

func (s *State) start(now record.LogTime, cmd *Start) (Result, error) {
	old, err := s.living(cmd.Node)
	switch {
	case err != nil:
		return Result{}, err
	case old.Outdates(cmd.Count, cmd.Nonce):
		return Result{}, fmt.Errorf("%w: it counts %d starts, the log %d", ErrOldFolder, cmd.Count, old.count)
	case cmd.Count == old.count && old.Incarnation > 0: // a retry after a lost response
		return Result{Incarnation: old.Incarnation}, nil
	}
	if err := cmd.Info.check(); err != nil {
		return Result{}, err
	}
	n := *old
	n.Info, n.count, n.nonce, n.Started, n.Incarnation = cmd.Info, cmd.Count, cmd.Nonce, now, old.Incarnation+1
	s.put(&n)
	return Result{Incarnation: n.Incarnation}, nil
}

func (s *State) abandon(cmd *Abandon) error {
	if _, err := s.living(cmd.Keeper); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(s.snapshot.places)) {
		old := s.snapshot.places[id]
		if _, err := s.place(&Place{Shard: id, After: old.Revision, Voters: []record.NodeID{cmd.Keeper}}); err != nil {
			return err // unreachable: this placement is always valid
		}
		if s.snapshot.Has(MovableReplicas) { // the lost nodes cannot wait for a Placed
			s.putPlace(id, s.snapshot.places[id].reached())
		}
	}
	for _, n := range s.snapshot.Nodes() {
		if n.ID != cmd.Keeper {
			if err := s.retire(&Retire{Node: n.ID}); err != nil {
				return err // unreachable: the node holds no replica
			}
		}
	}
	return nil
}

func (s *State) dissolve() {
	old := s.snapshot
	for _, id := range slices.Sorted(maps.Keys(old.nodes)) {
		page.Touch(s.pages, pageKey{kind: pageNode, id: uint64(id)})
	}
	for _, id := range slices.Sorted(maps.Keys(old.places)) {
		page.Touch(s.pages, pageKey{kind: pagePlace, id: uint64(id)})
	}
	for _, hash := range s.outdated(math.MaxInt64) {
		page.Touch(s.pages, pageKey{kind: pageInvitation, hash: hash})
	}
	s.root(func(next *Snapshot) { *next = Snapshot{level: old.level, invitations: map[[32]byte]invitation{}} })
	s.keepRecoveries(old)
}
