package dynamodb

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

const sweepTime = 1_800_000_000 // s since the Unix epoch

func timeToLive(on bool, attribute string) string {
	return fmt.Sprintf(`,"TimeToLiveSpecification":{"Enabled":%t,"AttributeName":%q}`, on, attribute)
}

func (c *client) putExpiring(key string, ends int64) {
	c.t.Helper()
	c.want("PutItem", fmt.Sprintf(`,"Item":{"k":{"S":%q},"ends":{"N":"%d"}}`, key, ends), "{}")
}

func sweeperOf(b *broker.Broker) *Options {
	o := &Options{Broker: b, Clock: clock.NewVirtual(time.Unix(sweepTime, 0))}
	o.setDefaults()
	return o
}

func TestTimeToLiveSetting(t *testing.T) {
	c := newClient(t)
	for _, step := range [][3]string{
		{"UpdateTimeToLive", timeToLive(false, "ends"), "already disabled"},
		{"UpdateTimeToLive", timeToLive(true, ""), "AttributeName must have"},
		{"UpdateTimeToLive", timeToLive(true, "ends"), timeToLive(true, "ends")[1:]},
		{"UpdateTimeToLive", timeToLive(true, "ends"), "already enabled"},
		{"UpdateTimeToLive", timeToLive(false, "other"), "different AttributeName"},
		{"TagResource", `,"Tags":[{"Key":"a"}]`, "{}"},
		{"DescribeTimeToLive", "", `{"TimeToLiveStatus":"ENABLED","AttributeName":"ends"}`},
		{"UpdateTimeToLive", timeToLive(false, "ends"), timeToLive(false, "ends")[1:]},
		{"DescribeTimeToLive", "", `{"TimeToLiveStatus":"DISABLED"}`},
		{"DeleteTable", "", deleting},
		{"UpdateTimeToLive", timeToLive(true, "ends"), "ResourceNotFoundException"},
	} {
		c.want(step[0], step[1], step[2])
	}
}

// disputedTime is a replica.TimeSource that does not trust the clock while it is set.
type disputedTime struct{ atomic.Bool }

func (d *disputedTime) TimeTrust() replica.Trust {
	if d.Load() {
		return replica.TimeGuessed
	}
	return replica.TimeTrusted
}

func TestSweep(t *testing.T) {
	var disputed disputedTime
	cluster := brokertest.RunningCluster(t, func(o *broker.Options) { o.Host.SetTimeSource(&disputed) })
	c, o := clientOf(t, cluster.Gateway), sweeperOf(cluster.Data)
	for i := range deletesAtOnce + 1 {
		c.putExpiring(fmt.Sprint("expired", i), sweepTime-1)
	}
	c.putExpiring("later", sweepTime+1)
	c.putExpiring("in ms", (sweepTime-1)*1000)
	c.putExpiring("a duration", 3600)
	c.want("PutItem", fmt.Sprintf(`,"Item":{"k":{"S":"text"},"ends":{"S":"%d"}}`, sweepTime-1), "{}")
	c.want("PutItem", `,"Item":{"k":{"S":"never"}}`, "{}")
	o.sweep(t.Context()) // without a time to live
	c.want("UpdateTimeToLive", timeToLive(true, "ends"), "ends")
	sweeperOf(cluster.Gateway).sweep(t.Context()) // at a node that leads nothing
	disputed.Store(true)
	o.sweep(t.Context())
	disputed.Store(false)
	c.want("DescribeTable", "", fmt.Sprintf(`"ItemCount":%d,`, deletesAtOnce+6))
	o.sweep(t.Context())
	if got := c.ask("Scan", ""); strings.Contains(got, "expired") || !strings.Contains(got, `"Count":5,`) {
		t.Errorf("the sweep has left %s", got)
	}
}

// A client's request arrives after the sweep has chosen the rows, and before it deletes them.
func TestChangeDuringSweep(t *testing.T) {
	for want, change := range map[string]func(*client){
		`"Count":1,`: func(c *client) { c.putExpiring("a", sweepTime+1) },
		`"Count":2,`: func(c *client) { c.want("UpdateTimeToLive", timeToLive(false, "ends"), "ends") },
	} {
		b := brokertest.Running(t)
		c, o, key := clientOf(t, b), sweeperOf(b), item.Key{Table: definitions, Name: "leases"}
		c.want("UpdateTimeToLive", timeToLive(true, "ends"), "ends")
		c.putExpiring("a", sweepTime-1)
		c.putExpiring("b", sweepTime-1)
		definition, err := b.Items.Item(key, false)
		if err != nil {
			t.Fatal(err)
		}
		deletions, err := o.expiredRows(t.Context(), key.Tenant, definition)
		if err != nil || len(deletions) != 2 {
			t.Fatalf("%d rows have expired: %v", len(deletions), err)
		}
		change(c)
		if err := o.deleteRows(t.Context(), key, definition, deletions); err != nil {
			t.Fatal(err)
		}
		c.want("Scan", "", want)
		c.want("GetItem", keyA, "ends")
	}
}
