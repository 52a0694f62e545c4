package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"math/big"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A table's time to live names the attribute that holds each row's expiry time. As in DynamoDB,
// an expired row can be read and written until a sweep deletes it. The expiry of the broker's
// items is not used, because switching the setting on or off would have to rewrite every row.

type timeToLiveOutput struct {
	TimeToLiveDescription struct {
		TimeToLiveStatus string
		AttributeName    string `json:",omitempty"`
	}
}

func (r *request) describeTimeToLive(*tableRef) (*timeToLiveOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	out := new(timeToLiveOutput)
	d := &out.TimeToLiveDescription
	d.TimeToLiveStatus = disabled
	if t.TimeToLive != "" {
		d.TimeToLiveStatus, d.AttributeName = enabled, t.TimeToLive
	}
	return out, nil
}

// timeToLiveChange is part of the request of UpdateTimeToLive, and its whole answer.
type timeToLiveChange struct {
	TimeToLiveSpecification struct {
		Enabled       bool
		AttributeName string
	}
}

type updateTimeToLiveInput struct {
	tableRef
	timeToLiveChange
}

func (r *request) updateTimeToLive(in *updateTimeToLiveInput) (*timeToLiveChange, error) {
	spec := in.TimeToLiveSpecification
	_, err := modify(r, definitions, r.name, func(t *table) (*table, error) {
		switch {
		case t == nil || t.TableStatus != active:
			return nil, r.noTable()
		case spec.AttributeName == "" || utf8.RuneCountInString(spec.AttributeName) > maxExpiryName:
			return nil, errValidation.Say("AttributeName must have 1 to %d characters.", maxExpiryName)
		case t.TimeToLive == "" && !spec.Enabled:
			return nil, errValidation.Say("TimeToLive is already disabled")
		case t.TimeToLive == "":
			t.TimeToLive = spec.AttributeName
		case t.TimeToLive != spec.AttributeName:
			return nil, errValidation.Say("TimeToLive is active on a different AttributeName: %s", t.TimeToLive)
		case spec.Enabled:
			return nil, errValidation.Say("TimeToLive is already enabled")
		default:
			t.TimeToLive = ""
		}
		return t, nil
	})
	return &in.timeToLiveChange, err
}

// DeleteExpired deletes expired rows, once in every sweepInterval, until ctx is done. A node
// sweeps the tables whose definitions are in the shards that it leads, so every node must call
// it, even one without a listener. It does not use Options.Access.
func DeleteExpired(ctx context.Context, opts Options) {
	opts.setDefaults()
	for ctx.Err() == nil {
		due := make(chan struct{})
		timer := opts.Clock.AfterFunc(sweepInterval, func() { close(due) })
		select {
		case <-due:
			opts.sweep(ctx)
		case <-ctx.Done():
			timer.Stop()
		}
	}
}

func (o *Options) sweep(ctx context.Context) {
	for _, id := range o.Broker.LocalShards() {
		if leader, _ := o.Broker.Progress(id); leader != o.Broker.NodeID() {
			continue
		}
		for key, definition := range o.Broker.Items.LocalItems(id, definitions) {
			rows, err := o.expiredRows(ctx, key.Tenant, definition)
			if err == nil {
				err = o.deleteRows(ctx, key, definition, rows)
			}
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				o.Logger.Warn("expired DynamoDB items could not be deleted; the next sweep tries again",
					"vhost", route.TenantName(key.Tenant), "table", key.Name, "error", err)
			}
		}
	}
}

// expiredRows returns the commands that delete a table's expired rows. Each names the version
// that has expired, so it fails on a row that is written meanwhile. A mirror's copy is left to
// the sweeps of its source, and nothing expires while the clock may be wrong.
func (o *Options) expiredRows(ctx context.Context, tenant string, definition *item.Item) (deletions []*item.Put, err error) {
	t, err := decode[*table](definition)
	if err != nil {
		return nil, err
	}
	if copied := o.Broker.Items.MirrorRefusal(definition) != nil; copied || t.TimeToLive == "" {
		return nil, nil //nolint:nilerr // the refusal only tells that the table is a copy
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]items.Named, error)) { o.Broker.Items.ListTable(tenant, t.rows(), done) })
	if err != nil {
		return nil, err
	}
	now := o.Clock.Now()
	if o.Broker.TimeInDoubt() {
		return nil, nil
	}
	oldest, latest := big.NewRat(now.AddDate(-maxExpiredYears, 0, 0).Unix(), 1), big.NewRat(now.Unix(), 1)
	for _, s := range all {
		found, err := decode[row](s.Item)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if v := found[t.TimeToLive]; v.kind() == "N" && v.number().Cmp(latest) < 0 && v.number().Cmp(oldest) >= 0 {
			deletions = append(deletions, &item.Put{Key: item.Key{Tenant: tenant, Table: t.rows(), Name: s.Name}, Was: s.Version, Delete: true})
		}
	}
	return deletions, nil
}

// deleteRows proposes the result of expiredRows in batches. It stops once the table's definition
// has changed, because the time to live may have been switched off.
func (o *Options) deleteRows(ctx context.Context, key item.Key, definition *item.Item, deletions []*item.Put) error {
	for some := range slices.Chunk(deletions, deletesAtOnce) {
		current, err := broker.AwaitValueContext(ctx, func(done func(*item.Item, error)) { o.Broker.Items.FreshItem(key, false, done) })
		if err != nil || current == nil || current.Version != definition.Version {
			return err
		}
		err = broker.AwaitContext(ctx, func(done func(error)) {
			answered := shard.Gather(len(some), done)
			for _, put := range some {
				o.Broker.Items.PutItem(shard.ClientOf(ctx), put, false, func(_ *item.Item, err error) {
					if errors.Is(err, item.ErrChanged) {
						err = nil
					}
					answered(err)
				})
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
