package store

import "github.com/polylog-mq/polylog/internal/record"

// FindMarkers returns the offsets of the transaction markers in [from, limit), ascending. It
// may read indexes from disk, but no records. Errors: ErrNoPartition, ErrNotLocal.
func (s *Store) FindMarkers(p record.PartitionID, from, limit record.Offset) (offsets []record.Offset, err error) {
	_, _, err = s.search(p, from, limit, func(q *query) (Found, bool, error) {
		offsets = offsets[:0] // the search starts over if a file was rewritten
		for _, sp := range q.spans {
			err := q.runs(sp, func(r *Run) (bool, error) {
				if r.Flags&Control != 0 {
					for o := max(r.Base, q.from); o <= r.Last && o < q.limit; o++ {
						offsets = append(offsets, o)
					}
				}
				return true, nil
			})
			if err != nil {
				return Found{}, false, err
			}
		}
		return Found{}, false, nil
	})
	return offsets, err
}
