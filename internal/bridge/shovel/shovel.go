package shovel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// shovel is a running shovel. It is replaced when its parameter changes.
type shovel struct {
	*link.Runner
	opts  *Options
	log   *slog.Logger
	key   metadata.ParameterKey
	value string
	moved atomic.Uint64 // number of messages moved
	// userIDRefused is set once a destination has refused a user-id. Only Run uses it.
	userIDRefused bool

	mu     sync.Mutex
	status Status
}

func newShovel(o *Options, k metadata.ParameterKey, value string, r *link.Runner) *shovel {
	vhost := route.TenantName(k.Tenant)
	return &shovel{
		Runner: r,
		opts:   o,
		log:    o.Logger.With("shovel", k.Name, "vhost", vhost),
		key:    k,
		value:  value,
		status: Status{Vhost: vhost, Name: k.Name},
	}
}

func (sh *shovel) now() Status {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	s := sh.status
	s.Status, s.Moved = sh.Runner.Status(), sh.moved.Load()
	return s
}

// Run moves messages until the shovel is stopped or has reached its count.
func (sh *shovel) Run() {
	config, err := Parse(sh.key.Name, []byte(sh.value))
	if err != nil { // a newer version may have written the parameter
		sh.log.Warn("the shovel cannot be read", "error", err)
		sh.Report(link.Terminated, err.Error())
		return
	}
	sh.mu.Lock()
	sh.status.Config = config
	sh.mu.Unlock()
	if config.Paused {
		sh.Report(link.Terminated, "it is paused: set it again without the field "+Paused)
		return
	}
	left := config.Source.Count
	sh.Try(sh.log, config.Delay, func(ctx context.Context) error {
		moved, err := sh.once(ctx, config, left)
		if left > 0 {
			left = max(left-int64(moved), 0)
		}
		if err == nil {
			err = sh.remove(ctx)
		}
		return err
	})
}

// once runs one session: it connects and moves up to count messages. It returns a nil error if
// it moved all of them.
func (sh *shovel) once(ctx context.Context, config *Config, count int64) (moved uint64, err error) {
	s, err := sh.opts.Dialer.Open(ctx, "Shovel "+sh.key.Name, config.Source.URIs, config.Destination.URIs)
	if err != nil {
		return 0, err
	}
	defer s.Abort()
	s.Ack, s.Moved, s.Blocked = config.Ack, &sh.moved, sh.ReportBlocked
	s.Limit, err = config.prepare(s, count)
	if err != nil || s.Limit == 0 {
		return 0, err
	}
	p := newPublisher(&config.Destination, s.Dest.FrameMax(), sh.hop(config, s.Source.URI, s.Dest.URI))
	p.keepsUserID = sh.userIDRule(s.Source.URI, s.Dest.URI, config.Ack)
	s.Publish = p.append
	if err := config.consume(s); err != nil {
		return 0, err
	}
	from, to := s.Source.URI.String(), s.Dest.URI.String()
	sh.mu.Lock()
	sh.status.Source, sh.status.Destination = from, to
	sh.mu.Unlock()
	sh.Report(link.Running, "")
	sh.log.Info("the shovel runs", "from", from, "to", to)
	complete, moved, err := s.Run(ctx)
	if complete {
		return moved, nil
	}
	sh.noteRefusedUserID(err)
	return moved, err
}

// hop builds this shovel's entry for the x-shovelled header.
func (sh *shovel) hop(config *Config, from, to *client.URI) field.Table {
	t := field.Table(nil).AppendString("shovelled-by", sh.opts.Broker.Metadata.ClusterName()).AppendString("shovel-type", "dynamic")
	t = t.AppendString("shovel-name", sh.key.Name).AppendString("shovel-vhost", route.TenantName(sh.key.Tenant))
	t = t.AppendString("src-uri", from.String()).AppendString("dest-uri", to.String())
	if source := &config.Source; source.Exchange != "" {
		t = t.AppendString("src-exchange", source.Exchange).AppendString("src-exchange-key", source.Key)
	} else {
		t = t.AppendString("src-queue", source.Queue)
	}
	for _, f := range []struct {
		name  string
		value *string
	}{
		{"dest-exchange", config.Destination.Exchange}, {"dest-exchange-key", config.Destination.Key}, {"dest-queue", config.Destination.Queue},
	} {
		if f.value != nil {
			t = t.AppendString(f.name, *f.value)
		}
	}
	return t
}

// remove deletes a finished shovel's parameter, unless its value has changed.
func (sh *shovel) remove(ctx context.Context) error {
	sh.log.Info("the shovel is done")
	for _, p := range sh.opts.Broker.Metadata.Parameters() {
		if p.Key != sh.key || string(p.Value) != sh.value {
			continue
		}
		err := broker.AwaitContext(ctx, func(done func(error)) { sh.opts.Broker.Metadata.DeleteParameter(shard.NoClient, sh.key, done) })
		if err != nil && !errors.Is(err, broker.ErrUnknownParameter) {
			return fmt.Errorf("deleting the parameter of a shovel that is done: %w", err)
		}
	}
	return nil
}
