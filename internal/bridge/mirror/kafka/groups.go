package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/record"
)

// Offsets implements source.Source. Share groups have no committed offsets, and are left out.
func (s *Source) Offsets(match func(string) bool, done func([]source.Group, error)) {
	call(s, "reading the offsets of the source's groups", done, func(ctx context.Context) (groups []source.Group, _ error) {
		listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, s.client)
		if err == nil {
			err = kerr.ErrorForCode(listed.ErrorCode)
		}
		if err != nil {
			return nil, err
		}
		var names []string
		for _, g := range listed.Groups {
			if g.ProtocolType != "share" && match(g.Group) {
				names = append(names, g.Group)
			}
		}
		slices.Sort(names)
		for some := range slices.Chunk(slices.Compact(names), namesPerRequest) {
			if groups, err = s.appendOffsets(ctx, groups, some); err != nil {
				return nil, err
			}
		}
		return groups, nil
	})
}

// appendOffsets reads the offsets of some groups. For a source that takes only one group in each
// request, kgo splits the request.
func (s *Source) appendOffsets(ctx context.Context, groups []source.Group, names []string) ([]source.Group, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, name := range names {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		req.Groups = append(req.Groups, g)
	}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("group %q: %w", g.Group, err)
		}
		group := source.Group{Name: g.Group}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 || p.Offset < 0 {
					continue
				}
				o := source.Offset{Topic: t.Topic, Partition: p.Partition, Offset: record.Offset(p.Offset)}
				if p.Metadata != nil {
					o.Metadata = *p.Metadata
				}
				group.Offsets = append(group.Offsets, o)
			}
		}
		groups = append(groups, group)
	}
	return groups, nil
}
