package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// redisInfo holds a stream's Redis-specific settings. Its retention is in its entry under
// queues or topics.
type redisInfo struct {
	Name  string `json:"name"`
	Vhost string `json:"vhost,omitempty"`
	// Partition is the number in a key such as orders:{2}.
	Partition int32 `json:"partition,omitempty"`
	// Groups names the consumer groups. An import positions them at the start of the stream.
	Groups []string `json:"groups,omitempty"`
	// BinaryGroups holds the group names that are not valid UTF-8, which a JSON string cannot
	// represent.
	BinaryGroups [][]byte `json:"groups_base64,omitempty"`
	// IdmpDuration, in seconds, and IdmpMaxSize are the options of Redis's XCFGSET command. 0
	// keeps the default.
	IdmpDuration int64 `json:"idmp_duration,omitempty"`
	IdmpMaxSize  int64 `json:"idmp_maxsize,omitempty"`
}

// addRedis exports the partitions of a topic or stream that have Redis groups or Redis
// settings.
func (o *objects) addRedis(surveyed map[*shard.Partition]redisgroups.Stream, t *shard.Topic, vhost string) {
	for _, p := range t.Partitions {
		s, ok := surveyed[p]
		if !ok {
			continue
		}
		info := redisInfo{Name: t.Name, Vhost: vhost, Partition: p.Number()}
		if s.Window != redisstream.DefaultWindow() {
			info.IdmpDuration, info.IdmpMaxSize = s.Window.Seconds, s.Window.Size
		}
		for _, name := range s.Groups {
			if utf8.ValidString(name) {
				info.Groups = append(info.Groups, name)
			} else {
				info.BinaryGroups = append(info.BinaryGroups, []byte(name))
			}
		}
		o.redisStreams = append(o.redisStreams, info)
	}
}

func (x *redisInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	return definition{called("Redis stream", x.Name, x.Vhost), func(ctx context.Context) error {
		if x.IdmpDuration < 0 || x.IdmpDuration > redisstream.MaxWindowSeconds || x.IdmpMaxSize < 0 || x.IdmpMaxSize > redisstream.MaxWindowSize {
			return fmt.Errorf("idmp_duration is at most %d, and idmp_maxsize at most %d", redisstream.MaxWindowSeconds, redisstream.MaxWindowSize)
		}
		var p *shard.Partition
		err := im.creating(x.Vhost, x.Name, func() (err error) {
			p, err = x.partition(ctx, im.to)
			return err
		})
		if err != nil {
			return err
		}
		for _, name := range x.BinaryGroups {
			x.Groups = append(x.Groups, string(name))
		}
		for _, name := range x.Groups {
			if err := im.to.AddRedisGroup(ctx, p, name); err != nil {
				return fmt.Errorf("its group '%s': %w", name, err)
			}
		}
		return kept(x.configure(ctx, im, p))
	}}
}

// partition returns the partition that the definition is about, and creates the stream if
// there is none. The partition is nil if only a dry run has created it.
func (x *redisInfo) partition(ctx context.Context, d *ops.Definer) (_ *shard.Partition, err error) {
	t := d.TopicOf(x.Vhost, x.Name)
	if t == nil && x.Partition == 0 {
		if t, err = d.CreateRedisStream(ctx, x.Vhost, x.Name); err != nil {
			return nil, err
		}
	}
	switch {
	case t == nil || x.Partition < 0 || int(x.Partition) >= len(t.Partitions):
		return nil, fmt.Errorf("there is no such topic with a partition %d", x.Partition)
	case t.Definition != nil && !t.Definition.IsStream():
		return nil, errors.New("a queue has that name")
	}
	return t.Partitions[x.Partition], nil
}

// configure sets the stream's deduplication window for idempotent producers, unless the stream
// already has a non-default window.
func (x *redisInfo) configure(ctx context.Context, im *importing, p *shard.Partition) error {
	if x.IdmpDuration == 0 && x.IdmpMaxSize == 0 || p == nil {
		return nil
	}
	var has redisstream.Window
	err := broker.Await(func(done func(error)) {
		im.broker.RedisGroups.Inspect(p, redisgroups.Selection{}, func(info *redisgroups.StreamInfo, err error) {
			has = info.State.Window
			done(err)
		})
	})
	if errors.Is(err, redisstream.ErrUnknown) { // this node's replica has yet to create the stream
		has, err = redisstream.DefaultWindow(), nil
	}
	switch want := (redisstream.Window{Seconds: cmp.Or(x.IdmpDuration, has.Seconds), Size: cmp.Or(x.IdmpMaxSize, has.Size)}); {
	case err != nil || want == has:
		return err
	case has != redisstream.DefaultWindow():
		return fmt.Errorf("%w: its idmp_duration is %d and its idmp_maxsize %d", broker.ErrNotEquivalent, has.Seconds, has.Size)
	default:
		return im.to.SetRedisWindow(ctx, p, want)
	}
}
