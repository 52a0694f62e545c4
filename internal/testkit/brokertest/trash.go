package brokertest

import (
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// trashTests maps the name of each running test of WithTrash to an *atomic.Bool: whether it has used the trash.
var trashTests sync.Map

// WithTrash runs tests again, with brokers that move every durable object that is deleted to the trash. Clients must
// not notice the difference. The tests must open their brokers with Running, or use ForceTrash.
func WithTrash(t *testing.T, tests ...func(*testing.T)) {
	for _, test := range tests {
		name := path.Ext(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name())[1:]
		t.Run(name, func(t *testing.T) {
			used := new(atomic.Bool)
			trashTests.Store(t.Name(), used)
			t.Cleanup(func() {
				trashTests.Delete(t.Name())
				if !used.Load() && !t.Skipped() {
					t.Error("nothing went to the trash")
				}
			})
			test(t)
		})
	}
}

// ForceTrash changes a broker's options if the test runs under WithTrash. Call the result when the broker is ready.
func ForceTrash(tb testing.TB, o *broker.Options) (ready func(*broker.Broker)) {
	for name, used := range trashTests.Range {
		if !strings.HasPrefix(tb.Name()+"/", name.(string)+"/") {
			continue
		}
		hour := time.Hour
		o.Trash = metadata.TrashOptions{Retention: &hour, AnyAge: true}
		return func(b *broker.Broker) {
			tb.Cleanup(func() { used.(*atomic.Bool).CompareAndSwap(false, len(b.Metadata.Trash()) > 0) })
		}
	}
	return func(*broker.Broker) {}
}
