package pgsink

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// withOffsets runs a transaction in which the table of offsets exists. The table of an earlier release gets the
// newer columns, unless the user may not add them.
func (p *pool) withOffsets(ctx context.Context, work func(*postgres.Conn) error) error {
	const insufficientPrivilege = "42501"
	altered := false
	err := p.transact(ctx, func(conn *postgres.Conn) error {
		found, err := exists(ctx, conn, p.offsets)
		if err != nil {
			return err
		} else if !found {
			return conn.Run(ctx, "CREATE TABLE "+p.offsets.sql()+" (connector text, topic_id uuid, partition integer, topic text NOT NULL, "+
				"next_offset bigint NOT NULL, fingerprint text, partitions integer, tables regclass[], PRIMARY KEY (connector, topic_id, partition))")
		}
		rows, err := conn.Query(ctx, "SELECT FROM pg_catalog.pg_attribute WHERE attrelid = to_regclass($1) AND attname = 'tables'", p.offsets.sql())
		altered = err == nil && len(rows) == 0
		if altered { // other sinks would queue behind a long wait for the lock
			err = conn.Run(ctx, "SET LOCAL lock_timeout = '2s'; "+p.addFingerprints())
		}
		return err
	})
	if denied := altered && postgres.Code(err) == insufficientPrivilege; err == nil || denied {
		p.lacksFingerprints.Store(denied)
		err = p.transact(ctx, work)
	}
	if err != nil {
		return fmt.Errorf("use the table %s: %w", p.offsets.sql(), err)
	}
	return nil
}

func (p *pool) addFingerprints() string {
	return "ALTER TABLE " + p.offsets.sql() + " ADD COLUMN IF NOT EXISTS fingerprint text, ADD COLUMN IF NOT EXISTS partitions integer, ADD COLUMN IF NOT EXISTS tables regclass[]"
}

// rowsOf locks and returns a partition's own row. For a mirror without one, it returns those of the topic's name.
func (p *pool) rowsOf(ctx context.Context, conn *postgres.Conn, owner string, partition *plugin.Partition) (all []OffsetRow, _ error) {
	byName := partition.Mirrored && !p.lacksFingerprints.Load()
	rows, err := conn.Query(ctx, "SELECT topic_id, next_offset, to_jsonb(stored) ->> 'fingerprint' FROM "+p.offsets.sql()+" stored "+
		"WHERE connector = $1 AND partition = $3 AND (topic_id = $2 OR $5 AND topic = $4) ORDER BY topic_id FOR UPDATE",
		owner, uuid.UUID(partition.TopicID), partition.Number, partition.Topic, byName)
	for i := 0; i < len(rows) && err == nil; i++ {
		row := OffsetRow{Position: plugin.ParsePosition(rows[i].Int(1), rows[i][2])}
		row.TopicID, err = uuid.Parse(rows[i][0])
		if row.TopicID == partition.TopicID {
			return []OffsetRow{row}, nil
		}
		all = append(all, row)
	}
	return all, err
}

// insert gives a partition a row with its Offset, unless another task has been faster.
func (p *pool) insert(ctx context.Context, conn *postgres.Conn, owner string, partition *plugin.Partition) error {
	columns, values := "connector, topic_id, partition, topic, next_offset", "$1, $2, $3, $4, $5"
	parameters := []any{owner, uuid.UUID(partition.TopicID), partition.Number, partition.Topic, partition.Offset}
	if !p.lacksFingerprints.Load() {
		columns, values, parameters = columns+", partitions", values+", nullif($6, 0)", append(parameters, partition.Count)
	}
	_, err := conn.Query(ctx, "INSERT INTO "+p.offsets.sql()+" ("+columns+") VALUES ("+values+") ON CONFLICT DO NOTHING", parameters...)
	return err
}

// openRows is rowsOf after inserting a missing row.
func (p *pool) openRows(ctx context.Context, conn *postgres.Conn, owner string, partition *plugin.Partition) ([]OffsetRow, error) {
	rows, err := p.rowsOf(ctx, conn, owner, partition)
	if err != nil || rows != nil {
		return rows, err
	}
	if readCopyState(partition.State).written {
		if err := p.insertMark(ctx, conn, owner, partition.Topic, offsetsLost); err != nil {
			return nil, err
		}
	}
	if err := p.insert(ctx, conn, owner, partition); err != nil {
		return nil, err
	}
	rows, err = p.rowsOf(ctx, conn, owner, partition)
	if err == nil && rows == nil {
		err = errors.New("an offset was not stored")
	}
	return rows, err
}

// firstCountsQuery counts the rows of an earlier release, which do not say how many partitions their topic had.
const firstCountsQuery = `
SELECT topic_id, least(min(partitions::integer), nullif(count(*) - count(partitions), 0))
FROM (SELECT topic_id, to_jsonb(stored) ->> 'partitions' AS partitions FROM %s stored WHERE connector = $1) s GROUP BY 1`

// addFirstCounts sets OffsetRow.FirstCount.
func (p *pool) addFirstCounts(ctx context.Context, conn *postgres.Conn, owner string, all [][]OffsetRow) error {
	topics, err := conn.Query(ctx, fmt.Sprintf(firstCountsQuery, p.offsets.sql()), owner)
	counts := map[string]int32{}
	for _, r := range topics {
		counts[r[0]] = int32(r.Int(1))
	}
	for _, rows := range all {
		for i := range rows {
			rows[i].FirstCount = counts[uuid.UUID(rows[i].TopicID).String()]
		}
	}
	return err
}

// whereEarlier selects the rows of the topics that had a topic's name before it. A mirror continues such a row.
const whereEarlier = " WHERE connector = $1 AND topic_id <> $2 AND topic = $3"

// findReplaced returns Offsets.Replaced.
func (p *pool) findReplaced(
	ctx context.Context, conn *postgres.Conn, owner string, partitions []plugin.Partition,
) (replaced []int, _ error) {
	for i, partition := range partitions {
		if partition.Number != 0 || partition.Mirrored {
			continue
		}
		rows, err := conn.Query(ctx, "SELECT 1 FROM "+p.offsets.sql()+whereEarlier+" AND next_offset > 0",
			owner, uuid.UUID(partition.TopicID), partition.Topic)
		if err != nil {
			return nil, err
		}
		if len(rows) > 0 {
			replaced = append(replaced, i)
		}
	}
	return replaced, nil
}

// markID is the topic_id of the rows that mark a topic's copy as stale. Their partition is the negated cause. So a
// mark needs no new column, and earlier releases pass over it.
func markID(topic string) uuid.UUID { return uuid.NewSHA1(uuid.Nil, []byte(topic)) }

func (p *pool) insertMark(ctx context.Context, conn *postgres.Conn, owner, topic string, cause Staleness) error {
	return p.insert(ctx, conn, owner, &plugin.Partition{Topic: topic, TopicID: markID(topic), Number: -int32(cause)})
}

// MarkStale implements Database.
func (p *pool) MarkStale(ctx context.Context, owner, topic string, cause Staleness) error {
	return p.transact(ctx, func(conn *postgres.Conn) error { return p.insertMark(ctx, conn, owner, topic, cause) })
}

// findMarks returns Offsets.Stale.
func (p *pool) findMarks(ctx context.Context, conn *postgres.Conn, owner string) (map[string]Staleness, error) {
	rows, err := conn.Query(ctx, "SELECT topic, min(-partition) FROM "+p.offsets.sql()+
		" WHERE connector = $1 AND partition < 0 GROUP BY 1", owner)
	marks := map[string]Staleness{}
	for _, r := range rows {
		marks[r[0]] = Staleness(r.Int(1))
	}
	return marks, err
}

// Offsets implements Database.
func (p *pool) Offsets(ctx context.Context, owner string, partitions []plugin.Partition) (Offsets, error) {
	found := Offsets{Rows: make([][]OffsetRow, len(partitions))}
	err := p.withOffsets(ctx, func(conn *postgres.Conn) (err error) {
		for i := 0; i < len(partitions) && err == nil; i++ {
			found.Rows[i], err = p.openRows(ctx, conn, owner, &partitions[i])
		}
		if err == nil {
			found.Stale, err = p.findMarks(ctx, conn, owner)
		}
		if err == nil {
			found.Replaced, err = p.findReplaced(ctx, conn, owner, partitions)
		}
		if err != nil {
			return err
		}
		return p.addFirstCounts(ctx, conn, owner, found.Rows)
	})
	if p.lacksFingerprints.Load() {
		found.Warning = fmt.Sprintf("the sink cannot notice a restore or a failover of Polylog, because its user may not change the table of offsets: "+
			"run %s as its owner, and restart the connector", p.addFingerprints())
	}
	return found, err
}

const whereOffset = " WHERE connector = $1 AND topic_id = $2 AND partition = $3"

// SetOffsets implements Database.
func (p *pool) SetOffsets(ctx context.Context, owner string, partitions []plugin.Partition) error {
	return p.withOffsets(ctx, func(conn *postgres.Conn) (err error) {
		for i := 0; i < len(partitions) && err == nil; i++ {
			err = p.setOffset(ctx, conn, owner, partitions[i])
		}
		return err
	})
}

// setOffset changes the row that a mirror shares with its original, so that the row still fences the other site.
func (p *pool) setOffset(ctx context.Context, conn *postgres.Conn, owner string, partition plugin.Partition) error {
	rows, err := p.rowsOf(ctx, conn, owner, &partition)
	if len(rows) == 1 {
		partition.TopicID = rows[0].TopicID
	} else if partition.Offset >= 0 {
		rows = nil // the partition's own row takes precedence over them
	}
	for i := 0; i < len(rows) && err == nil; i++ {
		_, err = conn.Query(ctx, "DELETE FROM "+p.offsets.sql()+whereOffset, owner, uuid.UUID(rows[i].TopicID), partition.Number)
	}
	if err == nil && !partition.Mirrored {
		_, err = conn.Query(ctx, "DELETE FROM "+p.offsets.sql()+whereEarlier, owner, uuid.UUID(partition.TopicID), partition.Topic)
	}
	if err == nil {
		_, err = conn.Query(ctx, "DELETE FROM "+p.offsets.sql()+" WHERE connector = $1 AND topic_id = $2", owner, markID(partition.Topic))
	}
	if err != nil || partition.Offset < 0 {
		return err
	}
	return p.insert(ctx, conn, owner, &partition)
}

// move moves a partition's position within a transaction, and adds the result of tablesOf to its row. Error: ErrFenced.
func (p *pool) move(ctx context.Context, conn *postgres.Conn, owner string, m *Move, tables string) error {
	set, where := " SET next_offset = $5", whereOffset+" AND next_offset = $4"
	parameters := []any{owner, uuid.UUID(m.Partition.TopicID), m.Partition.Number, m.From.Offset, m.To.Offset}
	if !p.lacksFingerprints.Load() {
		set, where = set+", fingerprint = nullif($7, '')", where+" AND $6 IN ('', fingerprint)"
		set += ", tables = (SELECT array_agg(DISTINCT t)::regclass[] FROM unnest(tables::oid[] || $8::oid[]) t)"
		parameters = append(parameters, m.From.Evidence(), m.To.Evidence(), tables)
	}
	rows, err := conn.Query(ctx, "UPDATE "+p.offsets.sql()+set+where+" RETURNING 1", parameters...)
	if err == nil && len(rows) != 1 {
		return ErrFenced
	}
	return err
}
