package rabbitapi

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// queueTotals counts the messages in one or more queues. As in RabbitMQ, a queue that is down counts
// as empty.
type queueTotals struct {
	Messages int64 `json:"messages"`
	Ready    int64 `json:"messages_ready"`
	Unacked  int64 `json:"messages_unacknowledged"`
	// Down is the number of queues whose messages are unknown.
	Down int `json:"polylog_queues_down,omitempty"`
}

func (t *queueTotals) add(s queues.QueueStats) {
	t.Ready += s.Ready
	t.Unacked += s.Unacked
	t.Messages += s.Ready + s.Unacked
}

// queueRates are the net rates of change of queueTotals. message_stats has the separate inflow
// and outflow.
type queueRates struct {
	Messages detail `json:"messages_details"`
	Ready    detail `json:"messages_ready_details"`
	Unacked  detail `json:"messages_unacknowledged_details"`
}

// detail is a rate in the format of RabbitMQ's *_details objects. It includes samples if the
// request asks for them.
type detail struct {
	Rate    float64 `json:"rate"`
	Samples []point `json:"samples,omitempty"`
	// Average is the samples' mean, and AverageRate the rate of change over them.
	Average     float64 `json:"avg,omitempty"`
	AverageRate float64 `json:"avg_rate,omitempty"`
}

// point is one sample of a statistic.
type point struct {
	Sample    int64 `json:"sample"`
	Timestamp int64 `json:"timestamp"` // ms
}

// The names of an object's statistics, in order: first the totals, then the counters, named as
// in message_stats.
var (
	totalNames   = []string{"messages", "messages_ready", "messages_unacknowledged"}
	queueNames   = []string{"publish", "deliver_get", "deliver", "redeliver", "ack"}
	messageNames = []string{
		"publish", "confirm", "return_unroutable", "drop_unroutable", "deliver", "deliver_no_ack", "get", "get_no_ack", "get_empty",
		"deliver_get", "redeliver", "ack",
	}
	churnNames = []string{
		"connection_created", "connection_closed", "channel_created", "channel_closed", "queue_declared", "queue_created", "queue_deleted",
	}
	// nodeNames are the names of a node's gauges.
	nodeNames = []string{"fd_used", "sockets_used", "mem_used", "disk_free", "proc_used"}
	// exchangeNames are the names of an exchange's counters.
	exchangeNames = []string{"publish_in", "publish_out"}
)

// numbers holds an object's statistics at one moment.
type numbers []int64

func queueNumbers(s queues.QueueStats) numbers {
	return numbers{
		s.Ready + s.Unacked, s.Ready, s.Unacked,
		s.Published, s.Delivered, s.Delivered, s.Redelivered, s.Settled,
	}
}

// messageNumbers returns the values for messageNames.
func messageNumbers(c stats.Counts) numbers {
	return numbers{
		c.Received, c.Confirmed, c.Returned, c.Dropped, c.DeliveredManual, c.DeliveredAuto, c.GotManual, c.GotAuto, c.GotNothing,
		c.DeliveredManual + c.DeliveredAuto + c.GotManual + c.GotAuto, c.Redelivered, c.Acknowledged,
	}
}

func trafficNumbers(c *rabbit.ConnectionInfo) numbers {
	return numbers{c.Traffic.Received, c.Traffic.Sent}
}

func exchangeNumbers(c rabbit.ExchangeCounts) numbers { return numbers{c.In, c.Out} }

// vhostNumbers returns the values for totalNames and messageNames.
func vhostNumbers(t queueTotals, c stats.Counts) numbers {
	return append(numbers{t.Messages, t.Ready, t.Unacked}, messageNumbers(c)...)
}

// serverNumbers returns the values for totalNames, messageNames, churnNames and nodeNames.
func (s *sampler) serverNumbers(b *broker.Broker, t queueTotals, c stats.Counts) numbers {
	n := append(numbers{t.Messages, t.Ready, t.Unacked}, messageNumbers(c)...)
	created, deleted := b.Metadata.QueueChurn()
	n = append(n, c.ConnectionsOpened, c.ConnectionsClosed, c.ChannelsOpened, c.ChannelsClosed, c.Declared, created, deleted)
	m, h := processNow(), b.Health()
	return append(n, m.files, c.Connections, int64(h.Memory.Used), int64(h.Free), m.goroutines)
}

// The index of each group of names in serverNumbers.
var (
	firstMessage = len(totalNames)
	firstChurn   = firstMessage + len(messageNames)
	firstOfNode  = firstChurn + len(churnNames)
)

// series are the latest samples of an object, the newest last.
type series []sample

type sample struct {
	at time.Time
	numbers
}

// rate returns how fast a number changed between the two latest samples.
func (s series) rate(i int) float64 {
	if len(s) < 2 {
		return 0
	}
	a, b := s[len(s)-2], s[len(s)-1]
	return float64(b.numbers[i]-a.numbers[i]) / b.at.Sub(a.at).Seconds()
}

// detail returns the rate of statistic i, and its samples that are at most age old.
func (s series) detail(i int, age time.Duration) detail {
	d := detail{Rate: s.rate(i)}
	for n := len(s) - 1; n >= 0 && age > 0 && s[len(s)-1].at.Sub(s[n].at) <= age; n-- {
		d.Samples = append(d.Samples, point{s[n].numbers[i], s[n].at.UnixMilli()})
		d.Average += float64(s[n].numbers[i])
	}
	if n := len(d.Samples); n > 1 {
		d.Average /= float64(n)
		first, last := d.Samples[n-1], d.Samples[0]
		d.AverageRate = float64(last.Sample-first.Sample) / (float64(last.Timestamp-first.Timestamp) / 1000)
	}
	return d
}

// capacity returns the fraction of time in which a queue's consumers could have taken more
// messages: the share of samples without ready messages.
func (s series) capacity() float64 {
	free := 0
	for i := range s {
		if s[i].numbers[1] == 0 {
			free++
		}
	}
	return float64(free) / float64(len(s))
}

// totals returns the rates of change of the queue totals.
func (s series) totals(age time.Duration) queueRates {
	return queueRates{s.detail(0, age), s.detail(1, age), s.detail(2, age)}
}

// stats returns the counters that start at the given index, by name and with their rates, in
// the format of RabbitMQ's message_stats.
func (s series) stats(first int, names []string, now numbers, age time.Duration) map[string]any {
	stats := map[string]any{}
	for i, name := range names {
		d := s.detail(first+i, age)
		d.Rate = max(d.Rate, 0) // a negative rate means that the counter was reset
		stats[name], stats[name+"_details"] = now[first+i], d
	}
	return stats
}

// The query parameter prefixes that request samples of queue totals, message_stats, connection
// traffic and node statistics.
const (
	lengths      = "lengths"
	messageRates = "msg_rates"
	dataRates    = "data_rates"
	nodeStats    = "node_stats"
)

// ageOf returns the maximum age of the samples that a request asks for, or 0 if it asks for no
// samples.
func ageOf(r *http.Request, what string) time.Duration {
	seconds, err := strconv.Atoi(r.FormValue(what + "_age"))
	if err != nil || seconds < 0 || r.FormValue(what+"_incr") == "" {
		return 0
	}
	return time.Duration(seconds) * time.Second
}

// sampler keeps the recent samples of ops.Sampler, and adds the AMQP server's counters to each.
// It stops sampling when no request has arrived for watchTime. A rate covers the last complete
// interval, however often clients poll.
type sampler struct {
	node ops.Node

	mu      sync.Mutex
	series  map[string]series // by seriesName; "" is the server
	looked  time.Time
	ticking bool
	// peersRequested is the time of the last request for connections or channels.
	peersRequested time.Time
}

func seriesName(vhost, queue string) string { return vhost + "\x00" + queue }

// vhostSeries and exchangeSeries name the series of a vhost and of an exchange.
func vhostSeries(vhost string) string          { return vhost + "\x00\x00" }
func exchangeSeries(vhost, name string) string { return vhost + "\x00\x00\x00" + name }

// peerSeries names the series of a connection, or of a channel, by its name.
func peerSeries(name string) string { return "\x00" + name }

// The method of returns an object's series. For an object that has not been sampled yet, the
// series holds only the current values (now).
func (s *sampler) of(object string, now numbers) series {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.looked = time.Now()
	if !s.ticking {
		s.ticking = true
		s.tickLocked(&ops.Sample{At: s.looked, Silent: s.node.Sampler().Silent()}, nil)
	}
	if past, ok := s.series[object]; ok {
		return past
	}
	return series{{s.looked, now}}
}

// ofPeer is like sampler.of, for connections and channels, which are sampled only while clients
// keep requesting them.
func (s *sampler) ofPeer(name string, now numbers) series {
	past := s.of(peerSeries(name), now)
	s.mu.Lock()
	s.peersRequested = time.Now()
	s.mu.Unlock()
	return past
}

func (s *sampler) tick(latest *ops.Sample) {
	s.mu.Lock()
	wanted := time.Since(s.peersRequested) <= watchTime
	s.mu.Unlock()
	var peers []rabbit.ConnectionInfo
	if server := s.node.AMQP(); wanted && server != nil {
		ctx, cancel := s.node.Broker().WithTimeout(context.Background(), askTime)
		peers = server.Connections(ctx)
		cancel()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The first request takes its own sample. Skip a regular sample that follows too soon,
	// because a rate over so short an interval would be noise.
	if past := s.series[""]; s.ticking && latest.At.Sub(past[len(past)-1].at) > ops.SampleInterval/2 {
		s.tickLocked(latest, peers)
	}
}

func (s *sampler) tickLocked(latest *ops.Sample, peers []rabbit.ConnectionInfo) {
	b, now := s.node.Broker(), latest.At
	if b == nil || s.node.State() != ops.Serving || now.Sub(s.looked) > watchTime {
		s.series, s.ticking = nil, false
		return
	}
	next := map[string]series{}
	take := func(object string, n numbers) {
		old := s.series[object]
		if len(old) == maxSamples {
			old = append(series(nil), old[1:]...)
		}
		next[object] = append(old, sample{now, n})
	}
	var all queueTotals
	counts := s.countsByVhost()
	for tenant := range b.Metadata.Tenants() {
		var own queueTotals
		for q := range b.ListQueues(tenant) {
			if latest.Silent.Hides(q.Partition()) {
				continue
			}
			sampled, ok := latest.Queues[q]
			stats := sampled.Stats
			if !ok {
				stats = q.Stats()
			}
			all.add(stats)
			own.add(stats)
			if len(next) < maxRated {
				take(seriesName(tenant, q.Name()), queueNumbers(stats))
			}
		}
		if len(next) < maxRated {
			take(vhostSeries(tenant), vhostNumbers(own, counts[tenant]))
		}
		for x := range b.Metadata.Exchanges(tenant) {
			if n := exchangeNumbers(s.exchange(tenant, x.Name)); len(next) < maxRated && n[0] > 0 {
				take(exchangeSeries(tenant, x.Name), n)
			}
		}
	}
	take("", s.serverNumbers(b, all, s.counts()))
	for i := range peers {
		c := &peers[i]
		if len(next)+len(c.Channels) >= maxRated {
			break
		}
		take(peerSeries(c.Name), trafficNumbers(c))
		for _, ch := range c.Channels {
			take(peerSeries(channelName(c, ch.Number)), messageNumbers(ch.Counts))
		}
	}
	s.series = next
}

// counts returns the AMQP server's counters, or zero if there is no AMQP server.
func (s *sampler) counts() stats.Counts {
	if server := s.node.AMQP(); server != nil {
		return server.Stats().Counts()
	}
	return stats.Counts{}
}

// countsByVhost returns the AMQP server's counters by vhost, or nil if there is no AMQP server.
func (s *sampler) countsByVhost() map[string]stats.Counts {
	if server := s.node.AMQP(); server != nil {
		return server.Stats().ByVhost()
	}
	return nil
}

// exchange returns the AMQP server's message counters for an exchange.
func (s *sampler) exchange(vhost, name string) rabbit.ExchangeCounts {
	if server := s.node.AMQP(); server != nil {
		return server.ExchangeCounts(vhost, name)
	}
	return rabbit.ExchangeCounts{}
}
