package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Found turns a standalone node into the first member of a new cluster, and listens for peers.
// It does nothing if the node is already a member.
func (m *Manager) Found(ctx context.Context, at Addresses) error {
	if !m.env.Wait(ctx, m.mayFound) {
		return fmt.Errorf("founding a cluster: %w", ctx.Err())
	}
	defer func() { m.mayFound <- struct{}{} }()
	cmd, err := m.beginFounding(ctx, at)
	if cmd == nil {
		return err
	}
	if err := m.o.Data.RaiseFormat(m.env.Level); err != nil { // a cluster starts at its founder's level
		return fmt.Errorf("founding a cluster: %w", err)
	}
	_, err = m.command(ctx, cmd)
	if err != nil && !errors.Is(err, member.ErrFounded) {
		return fmt.Errorf("founding a cluster: %w", err)
	}
	m.again()
	m.folder.Lock()
	defer m.folder.Unlock()
	return m.o.Folder.founded()
}

// beginFounding gives the node its identity, and returns the command that founds the cluster. After
// a crash it resumes with the same keys. It returns nil if the founding is complete.
func (m *Manager) beginFounding(ctx context.Context, at Addresses) (*member.Found, error) {
	m.folder.Lock()
	defer m.folder.Unlock()
	f := m.o.Folder
	if f.Member() && f.Founding == nil {
		return nil, nil
	}
	if !f.Member() {
		var l net.Listener
		if !m.listening {
			var err error
			if l, err = f.Listen(ctx, at); err != nil {
				return nil, err
			}
		}
		if err := m.become(f); err != nil {
			if l != nil {
				err = errors.Join(err, l.Close())
			}
			return nil, err
		}
		m.broker.Connect(m, f.Starts+1)
		m.serve(l)
	}
	a, err := f.found(f.Cluster, f.Node)
	if err != nil {
		return nil, err
	}
	public, err := transport.PublicKey(f.Key)
	if err != nil {
		return nil, err
	}
	return &member.Found{Node: f.Node, Key: public, Authority: a, Info: f.info(m.o.Info)}, nil
}

// foundAgain resumes the founding of a cluster after a crash interrupted it, whether or not the log
// has it. Until the founding is complete, the node does not count its starts.
func (m *Manager) foundAgain(ctx context.Context) {
	m.folder.Lock()
	interrupted := m.o.Folder.Founding != nil
	m.folder.Unlock()
	if interrupted && !m.starting.Swap(true) {
		m.env.Go(func() {
			defer m.starting.Store(false)
			if err := m.Found(ctx, Addresses{}); err != nil {
				m.o.Logger.Warn("a cluster cannot be founded", "error", err)
			}
		})
	}
}

// become creates the founding node's keys and certificate, and passes that identity to the
// transport.
func (m *Manager) become(f *Folder) error {
	if _, err := f.found(m.broker.ClusterID(), m.broker.NodeID()); err != nil {
		return err
	}
	nonce, err := newNonce()
	if err != nil {
		return err
	}
	return m.Become(f.self(nonce))
}

// Invite creates an invitation for one node. The first invitation makes this node listen for
// peers; addresses that the caller leaves empty default to Options.Addresses.
func (m *Manager) Invite(ctx context.Context, at Addresses) (*transport.Token, error) {
	at.Listen, at.Advertise = cmp.Or(at.Listen, m.o.Addresses.Listen), cmp.Or(at.Advertise, m.o.Addresses.Advertise)
	if err := m.Found(ctx, at); err != nil {
		return nil, err
	}
	s := m.members()
	t := &transport.Token{Cluster: m.broker.ClusterID(), Authority: sha256.Sum256(s.Authority().Certificate)}
	if _, err := rand.Read(t.Secret[:]); err != nil {
		return nil, fmt.Errorf("generating a secret: %w", err)
	}
	if _, err := m.command(ctx, &member.Invite{Secret: t.Hash()}); err != nil {
		return nil, fmt.Errorf("opening an invitation: %w", err)
	}
	t.Addresses = []string{m.Address()} // the other nodes follow as fallbacks
	for _, n := range s.Nodes() {
		if n.ID != m.broker.NodeID() && len(t.Addresses) < tokenAddresses {
			t.Addresses = append(t.Addresses, n.Peers)
		}
	}
	return t, nil
}

// Address returns the address at which other nodes reach this one, or "" for a standalone node.
func (m *Manager) Address() string {
	m.folder.Lock()
	defer m.folder.Unlock()
	if !m.o.Folder.Member() {
		return ""
	}
	return m.o.Folder.Advertise
}

// Admit implements transport.Gate.
func (m *Manager) Admit(ctx context.Context, r *transport.Request) (*transport.Admission, error) {
	if !m.open.Load() { // this node is still searching for a cluster
		return m.empty()
	}
	s := m.members()
	if !s.Founded() {
		return nil, &transport.Refusal{Reason: "the node is not in a cluster yet", Later: true}
	}
	if r.Rebuild {
		return m.admitSuccessor(ctx, s, r)
	}
	if old := formerSelf(s, r); old != nil {
		// Without a majority, the applicant would give up during the ReadIndex below, and never learn why.
		status := m.status(s)
		if why := status.needsDataOf(old.ID); why != "" {
			return nil, dataMayBeNeeded(old.ID, why)
		}
	}
	// A node that lags, or replays its log, would refuse a new invitation.
	// Without a majority nobody can be admitted, and a refusal from the old state is still useful.
	if m.env.await(ctx, m.host.Group(record.MetadataShard).ReadIndex) == nil {
		s = m.members()
	}
	if old := formerSelf(s, r); old != nil {
		if m.reports.get(old.ID) != nil {
			return nil, &transport.Refusal{Reason: fmt.Sprintf("node %d still answers at the address %s", old.ID, old.Peers), Later: true}
		}
		if refusal := m.confirmDispensable(ctx, old.ID); refusal != nil {
			return nil, refusal
		}
		r.Replaces = old.ID
	}
	cmd := &member.Join{Vouched: r.Vouched, Key: r.Key, Replaces: r.Replaces, Gateway: r.Gateway, Info: r.Info}
	if fault.On(fault.ForgetReplaces) {
		cmd.Replaces = 0
	}
	if !r.Vouched {
		cmd.Secret = sha256.Sum256(r.Secret)
	}
	if refusal := m.refusePlace(s, r); refusal != nil {
		if !r.Vouched && !s.Invited(cmd.Secret) { // reveal nothing to an unauthenticated node
			refusal = &transport.Refusal{Reason: member.ErrInvitation.Error()}
		}
		return nil, refusal
	}
	return m.admit(ctx, s, cmd)
}

// formerSelf returns the member that a node of a fleet was before it lost its data folder, or nil.
func formerSelf(s *member.Snapshot, r *transport.Request) *member.Node {
	if !r.Vouched || r.Replaces != 0 || s.ByKey(r.Key) != nil {
		return nil
	}
	for _, n := range slices.Backward(s.Nodes()) {
		if n.Peers == r.Info.Peers {
			return n
		}
	}
	return nil
}

// admit logs that a node joins, and returns its admission.
func (m *Manager) admit(ctx context.Context, s *member.Snapshot, cmd *member.Join) (*transport.Admission, error) {
	joined, err := m.command(ctx, cmd)
	if err != nil {
		return nil, &transport.Refusal{Reason: err.Error(), Later: !isPermanent(err)}
	}
	certificate, err := transport.Vouch(s.Authority(), m.broker.ClusterID(), m.Recovery(), joined.Node, cmd.Key)
	if err != nil {
		return nil, err
	}
	m.o.Logger.Info("a node joins", "node", uint64(joined.Node), "address", cmd.Info.Peers)
	a := &transport.Admission{
		Cluster: m.broker.ClusterID(), Node: joined.Node, Certificate: certificate, Authority: s.Authority().Certificate,
		Shards: m.broker.Shards(), Nodes: map[record.NodeID]string{}, Level: m.admissionLevel(cmd.Info.Level), Gateway: cmd.Gateway,
	}
	if n := s.ByKey(cmd.Key); n != nil { // a repeated request does not change the node's role
		a.Gateway = n.Gateway
	}
	size := s.Size()
	if joined.Node > s.LastNode() && cmd.Replaces == 0 { // other nodes may have joined at the same time
		size += int(joined.Node - s.LastNode())
	}
	a.Sparse = size > member.Replicas
	if m.o.SecretsKey != nil {
		a.SecretsKey = m.o.SecretsKey()
	}
	for _, n := range s.Nodes() {
		a.Nodes[n.ID] = n.Peers
	}
	return a, nil
}

// refusePlace returns the reason why a node cannot join the cluster, or nil if it can.
func (m *Manager) refusePlace(s *member.Snapshot, r *transport.Request) *transport.Refusal {
	if s.ByKey(r.Key) != nil { // the node was already admitted, but the reply was lost
		return nil
	}
	if r.Info.Level < s.FeatureLevel() || s.BelowOldestLevel() && r.Info.Level < m.env.Level {
		return &transport.Refusal{Reason: transport.ErrLevel.Error(), Way: "start this node with the version that the others run"}
	}
	if refusal := refuseRole(s, r); refusal != nil {
		return refusal
	}
	if old := s.Node(r.Replaces); old != nil && !old.Retired {
		if m.reports.get(old.ID) == nil {
			return nil
		}
		return &transport.Refusal{Reason: fmt.Sprintf("node %d still answers", old.ID), Way: "stop it before another one takes its place"}
	}
	for _, n := range slices.Backward(s.Nodes()) {
		if n.Peers == r.Info.Peers {
			return &transport.Refusal{
				Reason: fmt.Sprintf("the address %s belongs to node %d, and this data folder is empty", n.Peers, n.ID),
				Way:    fmt.Sprintf("use that node's folder or, if its data is lost, start once with --cluster-replace %d", n.ID),
			}
		}
	}
	switch {
	case r.Replaces != 0:
		return &transport.Refusal{
			Reason: fmt.Sprintf("the cluster has no node %d", r.Replaces),
			Way:    "name the node whose place this one takes with --cluster-replace; 'polylog cluster status' lists them",
		}
	case s.BelowOldestLevel():
		return &transport.Refusal{Reason: "the cluster is being upgraded, and admits only the replacement of a node", Later: true}
	}
	return nil
}

// empty builds the reply to a join request that says that this node is also still looking for a
// cluster.
func (m *Manager) empty() (*transport.Admission, error) {
	public, err := transport.PublicKey(m.o.Folder.Key)
	return &transport.Admission{Empty: true, Key: public}, err
}

// Look answers other nodes' join requests on l while this node is itself searching for a
// cluster (Folder.Gather).
func (m *Manager) Look(l net.Listener) error {
	if err := m.o.Folder.needKey(); err != nil {
		return err
	}
	if err := m.Become(m.o.Folder.self(1)); err != nil {
		return err
	}
	m.serve(l)
	return nil
}
