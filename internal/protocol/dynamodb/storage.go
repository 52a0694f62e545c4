package dynamodb

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// definitions is the item table that holds the table definitions by name. Each table's rows are
// in a separate item table (docs/format/kinesis.md).
const definitions = items.DynamoDBTable

func (t *table) rows() string { return definitions + "/" + t.TableID }

func (r *request) key(table, name string) item.Key {
	return item.Key{Tenant: r.Caller.Tenant, Table: table, Name: name}
}

// fresh waits until this node has applied every acknowledged write to an item table. It fails
// if the client disconnects during the wait.
func (r *request) fresh(table string) error {
	return r.AdmitChange(r.Broker.Items.ItemShard(r.key(table, ""), false))
}

func decode[T any](i *item.Item) (v T, err error) {
	if i == nil {
		return v, nil
	}
	if err := json.Unmarshal(i.Value, &v); err != nil {
		return v, fmt.Errorf("decoding an item: %w", err)
	}
	return v, nil
}

// load returns the value of an item, nil if there is none.
func load[T *table | row](r *request, table, name string) (T, error) {
	if err := r.fresh(table); err != nil {
		return nil, err
	}
	i, err := r.Broker.Items.Item(r.key(table, name), false)
	if err != nil {
		return nil, err
	}
	return decode[T](i)
}

// modify replaces an item's value with the result of the given function; a nil value means that
// the item does not exist. After a concurrent write, the function is called again. The new
// value is durable when modify returns.
func modify[T *table | row](r *request, table, name string, change func(old T) (T, error)) (T, error) {
	if err := r.fresh(table); err != nil {
		return nil, err
	}
	for range maxAttempts {
		put := &item.Put{Key: r.key(table, name)}
		was, err := r.Broker.Items.Item(put.Key, false)
		if err != nil {
			return nil, err
		}
		if was != nil {
			put.Was = was.Version
		}
		v, err := decode[T](was)
		if err == nil {
			v, err = change(v)
		}
		if err != nil {
			return nil, err
		}
		put.Delete = v == nil
		if !put.Delete {
			if put.Value, err = encode(v, maxRow); err != nil {
				return nil, err
			}
		}
		_, err = broker.AwaitValue(func(done func(*item.Item, error)) {
			if isBeingDeleted(v) { // marking a table DELETING adds bytes, and must succeed even at the size limit
				r.Broker.Items.ForceItem(r.Call, put, false, done)
				return
			}
			r.Broker.Items.PutItem(r.Call, put, false, done)
		})
		if !errors.Is(err, item.ErrChanged) {
			return v, err
		}
	}
	return nil, item.ErrChanged
}

// mirrorRefusal returns an error if the request's table is a mirror's copy. A row that was created here would
// hide the source's row of the same key.
func (r *request) mirrorRefusal() error {
	definition, err := r.Broker.Items.Item(r.key(definitions, r.name), false)
	return cmp.Or(err, r.Broker.Items.MirrorRefusal(definition))
}

func isBeingDeleted(v any) bool {
	t, _ := v.(*table)
	return t != nil && t.TableStatus == deleting
}

func encode(v any, most int) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding an item: %w", err)
	}
	if len(b) > most {
		return nil, unsupported("an item or key of this size",
			"An item or its key has exceeded the maximum allowed size: %d and %d bytes of JSON.", maxRow, maxKey)
	}
	return b, nil
}

// list returns a consistent snapshot of an item table, sorted by item name.
func (r *request) list(table string) ([]items.Named, error) {
	if err := r.fresh(table); err != nil {
		return nil, err
	}
	all, err := r.Broker.Items.Table(r.Caller.Tenant, table)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b items.Named) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// empty deletes all items of a table.
func (r *request) empty(table string) error {
	all, err := r.list(table)
	answers := make(chan error, deletesAtOnce)
	for some := range slices.Chunk(all, deletesAtOnce) {
		for _, s := range some {
			r.Broker.Items.PutItem(r.Call, &item.Put{Key: r.key(table, s.Name), Was: s.Version, Delete: true},
				false, func(_ *item.Item, err error) { answers <- err })
		}
		for range some {
			err = cmp.Or(err, <-answers)
		}
		if err != nil {
			break
		}
	}
	return err
}
