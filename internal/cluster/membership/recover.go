package membership

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// formerPeers returns the addresses of the other nodes, including nodes abandoned by a
// recovery.
func (f *Folder) formerPeers() []string {
	addresses := slices.Clone(f.Abandoned)
	for id, address := range f.Nodes {
		if id != f.Node {
			addresses = append(addresses, address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// RunningPeers describes the nodes of this folder's cluster that answer at their last known
// addresses, "" if none does.
func (f *Folder) RunningPeers(ctx context.Context) (string, error) {
	running, err := transport.FindRunning(ctx, f.self(0), f.formerPeers())
	return describeOutsiders(running), err
}

// Alone abandons the other nodes permanently, and durably stores a certificate with a new
// recovery id, signed by the given certificate authority.
func (f *Folder) Alone(a member.Authority) error {
	public, err := transport.PublicKey(f.Key)
	if err != nil {
		return err
	}
	if f.Certificate, err = transport.Vouch(a, f.Cluster, rand.Text(), f.Node, public); err != nil {
		return err
	}
	f.Outdated, f.Diverged = false, false // no node is left that relies on its acknowledgements
	f.Abandoned, f.Nodes, f.DivergedNodes = f.formerPeers(), nil, nil
	f.Damage, f.Successor = "", nil
	return f.save()
}

// describeOutsiders returns "node 2 at a:7633, node 3 at b:7633".
func describeOutsiders(outsiders []transport.Outsider) string {
	texts := make([]string, len(outsiders))
	for i, o := range outsiders {
		texts[i] = fmt.Sprintf("node %d at %s", o.Node, o.Address)
	}
	return strings.Join(texts, ", ")
}

// splitAdvice describes a split and says how to end it, "" if there is none.
func (s *Status) splitAdvice() string {
	if len(s.Outsiders) == 0 {
		return ""
	}
	return fmt.Sprintf("'polylog cluster recover' has split the cluster: another cluster with the same id runs (%s), and clients may write to both; "+
		"choose the one to keep, stop the nodes of the other, and let them join with empty data folders", describeOutsiders(s.Outsiders))
}
