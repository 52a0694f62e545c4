// Package buckettest has a bucket in memory that can fail in the ways that real ones do, and the
// conformance test that every kind of bucket must pass.
package buckettest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Op names a method of a bucket.
type Op string

// The methods.
const (
	Put    Op = "put"
	Get    Op = "get"
	Delete Op = "delete"
	List   Op = "list"
)

// Call describes one call of a bucket.
type Call struct {
	Op             Op
	Key            string // the prefix, for List
	Offset, Length int64  // the range of a Get; Length is also the size of a Put
}

// Fault says how one call fails. The zero value lets the call succeed.
type Fault struct {
	// Wait, if not nil, delays the call until the channel is closed or the call's context ends.
	Wait <-chan struct{}
	// Err is the call's result. The call has no effect, unless Applied or Late is set.
	Err error
	// Applied makes a failed Put or Delete take effect at once, as if its response was lost.
	Applied bool
	// Late makes a failed Put or Delete take effect at the next call of Land.
	Late bool
}

// Memory is a bucket.Bucket in memory. It starts no goroutine and is deterministic. All methods
// may be called concurrently.
type Memory struct {
	now func() time.Time

	mu      sync.Mutex
	objects map[string]object
	keys    []string // of objects, sorted
	late    []func()
	faults  func(Call) Fault
	counts  map[Op]int
}

// object is never changed; a Put replaces it.
type object struct {
	data     []byte
	modified time.Time
}

// NewMemory returns an empty bucket. now gives the objects' modification times; if it is nil,
// they are zero.
func NewMemory(now func() time.Time) *Memory {
	if now == nil {
		now = func() time.Time { return time.Time{} }
	}
	return &Memory{now: now, objects: map[string]object{}, counts: map[Op]int{}}
}

// SetFaults sets the function that decides how each later call fails; nil removes it. The
// function runs on the caller's goroutine, without a lock.
func (m *Memory) SetFaults(decide func(Call) Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = decide
}

// Fail makes all later calls fail with err; nil ends the outage. It replaces the function of
// SetFaults.
func (m *Memory) Fail(err error) { m.SetFaults(func(Call) Fault { return Fault{Err: err} }) }

// Land applies the calls that failed with Fault.Late, in order, and returns their number.
func (m *Memory) Land() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	late := m.late
	m.late = nil
	for _, apply := range late {
		apply()
	}
	return len(late)
}

// Damage inverts the byte of an object at an offset, which counts from the end if it is
// negative. It reports whether there is such a byte.
func (m *Memory) Damage(key string, offset int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.objects[key]
	if offset < 0 {
		offset += len(o.data)
	}
	if offset < 0 || offset >= len(o.data) {
		return false
	}
	o.data = slices.Clone(o.data)
	o.data[offset] ^= 0xff
	m.objects[key] = o
	return true
}

// Keys returns the keys of all objects, sorted. It is not counted as a call.
func (m *Memory) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.keys)
}

// Has reports whether an object exists. It is not counted as a call.
func (m *Memory) Has(key string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, found := m.objects[key]
	return found
}

// Calls returns how often a method was called, including the calls that failed.
func (m *Memory) Calls(op Op) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts[op]
}

// Clone returns a bucket with the same objects, and without faults or late calls.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMemory(m.now)
	c.objects, c.keys = maps.Clone(m.objects), slices.Clone(m.keys)
	return c
}

// do runs a call's effect under the lock, subject to the faults.
func (m *Memory) do(ctx context.Context, c Call, effect func()) error {
	m.mu.Lock()
	m.counts[c.Op]++
	decide := m.faults
	m.mu.Unlock()
	var f Fault
	if decide != nil {
		f = decide(c)
	}
	if f.Wait != nil {
		select {
		case <-f.Wait:
		case <-ctx.Done():
		}
	}
	if f.Err == nil && ctx.Err() != nil {
		f.Err = fmt.Errorf("%w: %w", bucket.ErrUnavailable, ctx.Err())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch writes := c.Op == Put || c.Op == Delete; {
	case f.Err == nil:
		effect()
		return nil
	case writes && f.Applied:
		effect()
	case writes && f.Late:
		m.late = append(m.late, effect)
	}
	return fmt.Errorf("%s %s: %w", c.Op, c.Key, f.Err)
}

// Put implements bucket.Bucket.
func (m *Memory) Put(ctx context.Context, key string, data []byte) error {
	if err := bucket.CheckKey(key); err != nil {
		return err
	}
	data = slices.Clone(data)
	return m.do(ctx, Call{Op: Put, Key: key, Length: int64(len(data))}, func() {
		if i, found := slices.BinarySearch(m.keys, key); !found {
			m.keys = slices.Insert(m.keys, i, key)
		}
		m.objects[key] = object{data, m.now()}
	})
}

// Get implements bucket.Bucket.
func (m *Memory) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := bucket.CheckRange(key, offset); err != nil {
		return nil, err
	}
	var o object
	var found bool
	if err := m.do(ctx, Call{Get, key, offset, length}, func() { o, found = m.objects[key] }); err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("get %s: %w", key, bucket.ErrNotFound)
	}
	data := o.data[min(offset, int64(len(o.data))):]
	if length >= 0 {
		data = data[:min(length, int64(len(data)))]
	}
	return slices.Clone(data), nil
}

// Delete implements bucket.Bucket.
func (m *Memory) Delete(ctx context.Context, key string) error {
	if err := bucket.CheckKey(key); err != nil {
		return err
	}
	return m.do(ctx, Call{Op: Delete, Key: key}, func() {
		if i, found := slices.BinarySearch(m.keys, key); found {
			m.keys = slices.Delete(m.keys, i, i+1)
		}
		delete(m.objects, key)
	})
}

// List implements bucket.Bucket.
func (m *Memory) List(ctx context.Context, prefix string, each func(bucket.Info) error) error {
	if err := bucket.CheckPrefix(prefix); err != nil {
		return err
	}
	var infos []bucket.Info
	err := m.do(ctx, Call{Op: List, Key: prefix}, func() {
		for i, _ := slices.BinarySearch(m.keys, prefix); i < len(m.keys) && strings.HasPrefix(m.keys[i], prefix); i++ {
			o := m.objects[m.keys[i]]
			infos = append(infos, bucket.Info{Key: m.keys[i], Size: int64(len(o.data)), Modified: o.modified})
		}
	})
	for i := 0; err == nil && i < len(infos); i++ {
		err = each(infos[i])
	}
	return err
}
