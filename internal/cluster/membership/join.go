package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Joining says how a node with an empty folder finds its cluster.
type Joining struct {
	// Token is the node's invitation. If it is nil, the node asks the Seeds, which share
	// Secret.
	Token  *transport.Token
	Seeds  []string
	Secret []byte
	// Replaces is the node that the joining node replaces, 0 if none.
	Replaces record.NodeID
	// Gateway asks to join without data shards.
	Gateway bool
	Info    func(peers string) member.Info
	Logger  *slog.Logger
	// Waiting is called with the reason why the node is waiting, whenever that may have
	// changed.
	Waiting func(reason string)
	// KeepSecretsKey durably stores the key that the cluster hands over, before the node counts
	// as a member.
	KeepSecretsKey func(key []byte) error
	// Data is the node's data folder. Its format is raised to the cluster's feature level
	// before the node becomes a member.
	Data DataFormat
}

// NoteWaiting stores the reason that WaitsFor returns. Pass it as Joining.Waiting.
func (m *Manager) NoteWaiting(reason string) { atomicptr.Store(&m.waitsFor, &reason) }

// WaitsFor returns the latest reason why the node could not join, "" if there was none. It may
// be called before Attach.
func (m *Manager) WaitsFor() string {
	if reason := atomicptr.Load(&m.waitsFor); reason != nil {
		return *reason
	}
	return ""
}

// ErrNobody is returned when no node that can admit new members has answered.
var ErrNobody = errors.New("no node of the cluster has answered")

// Join asks the nodes listed in an invitation to admit this node, and saves the admission in
// the folder. It returns a *transport.Refusal if they refuse.
func (f *Folder) Join(ctx context.Context, j *Joining) error {
	if err := f.needKey(); err != nil {
		return err
	}
	ctx, cancel := f.env.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var last error
	for ctx.Err() == nil {
		for _, address := range j.Token.Addresses {
			a, err := f.apply(ctx, j, address)
			if err == nil {
				return f.admitted(a)
			}
			if r, ok := errors.AsType[*transport.Refusal](err); ok && !r.Later {
				return fmt.Errorf("joining by %s: %w", address, err)
			}
			last = fmt.Errorf("joining by %s: %w", address, err)
			j.Waiting(last.Error())
			j.Logger.Debug("cannot join yet", "by", address, "reason", err)
		}
		f.env.sleep(ctx, seedDelay)
	}
	return errors.Join(ErrNobody, last)
}

func (f *Folder) apply(ctx context.Context, j *Joining, address string) (*transport.Admission, error) {
	x := transport.Applicant{
		Key:     f.Key,
		Token:   j.Token,
		Secret:  j.Secret,
		Request: transport.Request{Info: f.info(j.Info), Replaces: j.Replaces, Gateway: j.Gateway},
	}
	a, err := f.env.Apply(ctx, &x, address)
	if err == nil && a.SecretsKey != nil {
		err = j.KeepSecretsKey(a.SecretsKey)
	}
	if err == nil {
		err = j.Data.RaiseFormat(a.Level)
	}
	return a, err
}

// Gather joins the cluster that a seed belongs to. If all seeds have answered and none is in a
// cluster, the seed with the lowest address founds a new cluster, and Gather returns true on
// that node. A node that reaches only some seeds waits, since the others may have a cluster
// already. While Gather runs, the node must answer other nodes' requests (Manager.Look).
func (f *Folder) Gather(ctx context.Context, j *Joining) (begin bool, err error) {
	if err := f.needKey(); err != nil {
		return false, err
	}
	own, err := transport.PublicKey(f.Key)
	if err != nil {
		return false, err
	}
	seeds := slices.Compact(slices.Sorted(slices.Values(j.Seeds)))
	logged := map[string]time.Time{}
	for ctx.Err() == nil {
		var first []byte
		var missing []string
		var postponed error // the refusal of a seed that will admit this node later
		for i, address := range seeds {
			one, cancel := f.env.WithTimeout(ctx, seedTime)
			a, err := f.apply(one, j, address)
			cancel()
			switch {
			case err == nil && !a.Empty:
				return false, f.admitted(a)
			case err == nil:
				if i == 0 {
					first = a.Key
				}
			default:
				message := "waiting for a seed: a new cluster begins only when all seeds answer"
				switch r, refused := errors.AsType[*transport.Refusal](err); {
				case !refused:
					missing = append(missing, address)
				case r.Later:
					message, postponed = "a seed does not admit this node yet", fmt.Errorf("%s does not admit this empty node yet: %w", address, err)
				default:
					return false, fmt.Errorf("joining by %s: %w", address, err)
				}
				if ctx.Err() == nil && f.env.since(logged[address]) >= remindEvery {
					level := slog.LevelWarn
					if logged[address].IsZero() {
						level = slog.LevelInfo
					}
					logged[address] = f.env.Now()
					j.Logger.Log(ctx, level, message, "seed", address, "reason", err)
				}
			}
		}
		switch {
		case postponed != nil:
			j.Waiting(postponed.Error())
		case missing != nil:
			j.Waiting("waiting for seeds that do not answer: " + strings.Join(missing, ", "))
		case bytes.Equal(first, own) && j.Gateway:
			return false, &transport.Refusal{Reason: "a gateway cannot begin a cluster", Way: "list only the nodes with data in --cluster-seeds"}
		case bytes.Equal(first, own):
			return true, nil
		default:
			j.Waiting("all seeds answer; waiting for " + seeds[0] + " to begin the cluster")
		}
		f.env.sleep(ctx, seedDelay)
	}
	return false, ctx.Err()
}
