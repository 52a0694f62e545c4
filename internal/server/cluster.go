package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// entry describes how a node enters its cluster. It is determined before the shards are opened.
type entry struct {
	folder   *membership.Folder
	listener net.Listener // for other nodes; nil if there is none yet, or the Manager has it
	// founds is set if this node creates a new cluster that other nodes will join.
	founds bool
}

// enter establishes the node's identity. The node joins a cluster if its folder is empty and
// joining is configured, and increments its start counter if it is a member.
func (s *Server) enter(ctx context.Context, st *store.Store) (*entry, error) {
	f, err := membership.OpenFolder(membership.System(s.opts.Scheduler), s.opts.FS, s.opts.Config.Data.Dir)
	if err != nil {
		return nil, refuseData(s.opts.Config.Data.Dir, err)
	}
	e := &entry{folder: f}
	meta, known := st.Meta()
	c := &s.opts.Config.Cluster
	secret, err := clusterSecret(c.SecretFile)
	if err != nil {
		return nil, err
	}
	s.members = membership.New(membership.Options{
		Backup: func() membership.Backup { return s.backup },
		Folder: f, Data: st, Clock: s.clock, Info: s.describe, Version: s.opts.Version, Logger: s.log, Secret: secret, Fatal: s.fail,
		Addresses: s.peerAddresses(), Calls: &s.calls, UpgradeAfter: c.UpgradeAfter,
		RepairAfter: c.RepairAfter, Manual: c.Balance == "off",
		SecretsKey: s.sharedVaultKey, Store: st,
	})
	switch {
	case f.Member():
	case c.Gateway && (known || c.Join == "" && c.Seeds == ""):
		err = &Refusal{
			Setting: "cluster.gateway", Err: errors.New("a gateway must join an existing cluster"),
			Way: "start it with an empty data folder, and with --cluster-join or --cluster-seeds",
		}
	case !known && c.Join != "":
		err = s.join(ctx, e)
	case !known && c.Seeds != "":
		err = s.joinSeeds(ctx, e, secret)
	case c.Join != "":
		err = refuseJoin(c.Join, meta.Cluster)
	case c.Seeds != "":
		e.founds = true // its data becomes the cluster's
	}
	if err == nil && c.Gateway && !f.Gateway {
		err = &Refusal{
			Setting: "cluster.gateway", Err: fmt.Errorf("node %d has joined its cluster as a node with data", f.Node),
			Way: "start it without this setting; a gateway joins with an empty folder",
		}
	}
	if err != nil || !f.Member() {
		return e, err
	}
	if !known { // just joined, or crashed between the admission and this step
		if err := st.Bootstrap(store.Meta{Cluster: f.Cluster, Node: f.Node}, nil); err != nil {
			return nil, refuseData(s.opts.Config.Data.Dir, err)
		}
	}
	if err := s.members.Begin(); errors.Is(err, transport.ErrOutdated) || errors.Is(err, replica.ErrDiverged) {
		return nil, &Refusal{Setting: "data.dir", Err: err, Way: turnedAway}
	} else if err != nil {
		return nil, refuseData(s.opts.Config.Data.Dir, err)
	}
	if e.listener == nil && !s.members.Listening() {
		e.listener, err = s.listenForNodes(ctx, f, "")
	}
	return e, err
}

// turnedAway is the operator's advice for a node that the cluster no longer accepts.
const turnedAway = "if no other process runs as this node, let a new one take its place: an empty folder, --cluster-join and --cluster-replace with this node's id. " +
	"If no majority of the nodes is left, as after a restore from snapshots, run 'polylog cluster recover' on the one folder whose data is to be kept"

// lostData is the advice for an empty node that may have been a member.
const lostData = ". If this node was a member and has lost its data, also name its former id with --cluster-replace"

// refuseJoin refuses a node that has data of its own: two clusters cannot become one.
func refuseJoin(text string, own [16]byte) error {
	token, err := transport.ParseToken(text)
	if err == nil && token.Cluster == own {
		return nil // the setting is left over from joining this cluster
	}
	return &Refusal{
		Setting: "cluster.join", Err: errors.New("the data folder has data of its own"),
		Way: "a node joins with an empty folder: choose one with --data-dir. The data of two clusters cannot be merged; shovels move messages",
	}
}

// join joins the cluster that has invited the node.
func (s *Server) join(ctx context.Context, e *entry) error {
	token, err := transport.ParseToken(s.opts.Config.Cluster.Join)
	if err != nil {
		return &Refusal{Setting: "cluster.join", Err: err, Way: "'polylog cluster invite' on a member prints a new one"}
	}
	if e.listener, err = s.listenForNodes(ctx, e.folder, token.Addresses[0]); err != nil {
		return err
	}
	err = e.folder.Join(ctx, &membership.Joining{
		Token:          token,
		Gateway:        s.opts.Config.Cluster.Gateway,
		Info:           s.describe,
		Replaces:       record.NodeID(s.opts.Config.Cluster.Replace),
		Logger:         s.log,
		KeepSecretsKey: s.keepVaultKey,
		Data:           s.store,
		Waiting:        s.members.NoteWaiting,
	})
	if err == nil {
		s.log.Info("joined a cluster", "node", uint64(e.folder.Node))
		return nil
	}
	r := &Refusal{Setting: "cluster.join", Err: err, Way: "make sure that a member runs and can be reached from here"}
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		r.Way = cmp.Or(refusal.Way, "an invitation is good for one node and one hour: 'polylog cluster invite' prints a new one"+lostData)
	}
	return errors.Join(r, e.listener.Close())
}

// joinSeeds joins the seeds' cluster, or founds the cluster if this node is the seed chosen to
// do so.
func (s *Server) joinSeeds(ctx context.Context, e *entry, secret []byte) error {
	c := &s.opts.Config.Cluster
	seeds := s.peerAddresses().Seeds
	l, err := s.listenForNodes(ctx, e.folder, seeds[0])
	if err != nil {
		return err
	}
	if err := s.members.Look(l); err != nil {
		return fmt.Errorf("looking for a cluster: %w", errors.Join(err, l.Close()))
	}
	s.log.Info("looking for a cluster", "seeds", c.Seeds)
	e.founds, err = e.folder.Gather(ctx, &membership.Joining{
		Seeds: seeds, Secret: secret, Gateway: c.Gateway, Info: s.describe, Replaces: record.NodeID(c.Replace), Logger: s.log,
		KeepSecretsKey: s.keepVaultKey, Data: s.store, Waiting: s.members.NoteWaiting,
	})
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		way := cmp.Or(refusal.Way, "all nodes need the same --cluster-seeds and --cluster-secret-file")
		return &Refusal{Setting: "cluster.seeds", Err: err, Way: way}
	}
	return err
}

// upgradeWaitsFor says which nodes a starting server's cluster needs to raise its feature level, or returns "".
func (s *Server) upgradeWaitsFor() string {
	if m := s.Members(); m != nil && s.State() == ops.Starting {
		return m.UpgradeWaitsFor()
	}
	return ""
}

// WaitsFor says what a starting server waits for. Once it has a Broker, that may be "".
func (s *Server) WaitsFor() string {
	if reason := s.unresolved.Load(); reason != nil {
		return *reason
	}
	if s.Broker() != nil {
		return s.upgradeWaitsFor()
	}
	if reason := s.rebuilding.Load(); reason != nil {
		return *reason
	}
	if reason := s.restoring.Load(); reason != nil {
		return *reason
	}
	if m := s.calls.Manager(); m != nil && m.WaitsFor() != "" {
		return m.WaitsFor()
	}
	return "the data folder is being opened"
}

// peerAddresses returns the configured addresses for other nodes.
func (s *Server) peerAddresses() membership.Addresses {
	c := &s.opts.Config.Cluster
	seeds := strings.FieldsFunc(c.Seeds, func(r rune) bool { return r == ',' })
	return membership.Addresses{Listen: c.Listen, Advertise: c.Advertise, Seeds: seeds}
}

func (s *Server) listenForNodes(ctx context.Context, f *membership.Folder, toward string) (net.Listener, error) {
	at := s.peerAddresses()
	at.Toward = toward
	l, err := f.Listen(ctx, at)
	if err != nil {
		return nil, refuseListen("cluster.listen", "--cluster-listen", at.Listen, err)
	}
	return l, nil
}

// clusterSecret reads the cluster's shared secret.
func clusterSecret(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.ReadFile(path)
	if secret := bytes.TrimSpace(text); err == nil && len(secret) >= membership.LeastSecret {
		return secret, nil
	}
	r := &Refusal{Setting: "cluster.secret-file", Err: err, Way: "make one with: head -c 32 /dev/urandom | base64"}
	switch {
	case err == nil:
		r.Err = fmt.Errorf("%s has fewer than %d bytes: it could be guessed", path, membership.LeastSecret)
	case errors.Is(err, os.ErrPermission):
		r.Way = "let this user read it"
	case !errors.Is(err, fs.ErrNotExist):
		r.Way = "name a text file"
	}
	return nil, r
}

// describe returns the information that this node advertises to other nodes and their
// clients.
func (s *Server) describe(peers string) member.Info {
	i := member.Info{Rack: s.rack}
	host, _, err := net.SplitHostPort(peers)
	if err != nil {
		return i
	}
	for _, l := range s.kafkaListeners() {
		if l.bound != "" {
			i.Addresses = append(i.Addresses, member.Address{Protocol: l.key, Address: cmp.Or(l.advertised, reached(l.bound, host))})
		}
	}
	// The other listeners are registered only so that no node's connectors call them.
	for _, p := range protocols() {
		for suffix, secure := range map[string]bool{"": false, "+tls": true} {
			if bound := s.Address(p.name, secure); bound != "" && p.name != protocolKafka {
				i.Addresses = append(i.Addresses, member.Address{Protocol: p.name + suffix, Address: reached(bound, host)})
			}
		}
	}
	i.Addresses = withinLimit(i.Addresses)
	slices.SortFunc(i.Addresses, func(a, b member.Address) int { return strings.Compare(a.Protocol, b.Protocol) })
	return i
}

// withinLimit leaves out addresses until at most member.MaxAddresses remain, because the log refuses a node with more.
// It chooses those that the ban on connectors needs least: no connector or mirror speaks these protocols.
func withinLimit(all []member.Address) []member.Address {
	for _, dispensable := range []string{"stomp+tls", "mqtt+tls", "stomp", "mqtt", "redis+tls"} {
		if len(all) > member.MaxAddresses {
			all = slices.DeleteFunc(all, func(a member.Address) bool { return a.Protocol == dispensable })
		}
	}
	return all
}

// reached returns the address at which clients reach a listener. A wildcard address is replaced
// by the given host, under which other nodes reach this node.
func reached(bound, host string) string {
	own, port, err := net.SplitHostPort(bound)
	if ip := net.ParseIP(own); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort(host, port)
	}
	return bound
}

// Members returns the membership manager, nil while the data folder is being opened.
func (s *Server) Members() *membership.Manager {
	if s.Broker() == nil {
		return nil
	}
	return s.members
}

// Calls returns the client for requests to other nodes. It is available from the start.
func (s *Server) Calls() *membership.Calls { return &s.calls }
