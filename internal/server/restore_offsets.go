package server

import (
	"bytes"
	"encoding/csv"
	"errors"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/storage"
)

// listRestoredOffsets fills the empty storage.OffsetsFile that a restore has left. The offsets are known only after
// the replay, which a later start may complete. No client or job may have written yet.
func (s *Server) listRestoredOffsets() error {
	path := s.opts.FS.PathJoin(s.opts.Config.Data.Dir, storage.OffsetsFile)
	info, err := s.opts.FS.Stat(path)
	if pending := err == nil && info.Size() == 0; !pending {
		return nil
	}
	if err := s.writeOffsets(s.Broker()); err != nil {
		return err
	}
	s.log.Warn(storage.ReusedOffsets(path))
	return nil
}

// writeOffsets writes the ends of all topics and streams to storage.OffsetsFile. The node must lead all shards.
func (s *Server) writeOffsets(b *broker.Broker) error {
	rows := [][]string{{"vhost", "topic", "partition", "offset"}}
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			if t.Settings.Lease != "" {
				continue
			}
			for i, p := range t.Partitions {
				bounds, _ := p.LastBounds() // a partition that its shard has yet to create is empty
				rows = append(rows, []string{tenant, t.Name, strconv.Itoa(i), strconv.FormatInt(int64(bounds.High), 10)})
			}
		}
	}
	var text bytes.Buffer
	dir, err := s.opts.Config.Data.Dir, csv.NewWriter(&text).WriteAll(rows)
	if err = errors.Join(err, replaceFile(s.opts.FS, dir, storage.OffsetsFile, text.Bytes())); err != nil {
		return refuseData(dir, err)
	}
	return nil
}
