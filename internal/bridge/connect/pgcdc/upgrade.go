package pgcdc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
)

// pg_upgrade moves a database into a cluster with another system identifier. From PostgreSQL 17 on it refuses a slot
// with unread changes, and creates the slot again at the start of the new log. The LSNs and transaction ids continue,
// and tables keep their OIDs and files. The other catalog rows are written anew.
//
// Nothing in the new cluster names the old one, so the user has to say that it is the same database. This file
// looks for evidence against that, and for changes that the slot lacks, as it may if it was created by hand.

const upgradedSetting = "upgraded.system.identifier"

// followUpgrade moves the position to the slot of a server with another system identifier, and returns errNextSession.
func (r *run) followUpgrade(ctx context.Context, s *Server) error {
	differs := fmt.Sprintf("the database has the system identifier %d, but the offsets belong to %d", s.System, r.at.system)
	if r.upgradedTo != strconv.FormatUint(s.System, 10) {
		return fmt.Errorf("%s. After pg_upgrade, set %s=%d to continue from the slot. Otherwise correct the database's address, or %s",
			differs, upgradedSetting, s.System, startOver)
	}
	u, objection, err := r.inspectUpgrade(ctx)
	if err == nil && objection == "" {
		objection, err = r.findMissedChanges(ctx, u)
	}
	if err != nil {
		return err
	}
	if objection != "" {
		return fmt.Errorf("%s, and the connector cannot continue from the slot %q, because %s: correct the database's address, or %s",
			differs, r.slot, objection, startOver)
	}
	r.logger.Info("a connector continues from the slot of an upgraded database", "slot", r.slot, "system", s.System)
	r.adoptCatalog(u)
	r.at.system, r.at.lsn, r.at.history, r.at.feeds = s.System, u.slot.Confirmed, history{}, nil
	r.noteTimeline(s)
	r.advance()
	return errNextSession
}

// upgrade is a database that is said to be the upgraded one.
type upgrade struct {
	Traces
	slot        *Slot
	publication Publication
	// kept has the tables and partitions that the position knows under the same name and OID.
	kept []Table
}

// inspectUpgrade describes the database. objection is not empty if the position cannot continue there.
func (r *run) inspectUpgrade(ctx context.Context) (u *upgrade, objection string, err error) {
	u = &upgrade{}
	u.slot, err = r.freeSlot(ctx)
	switch {
	case err != nil:
		return nil, "", err
	case u.slot == nil:
		return nil, "it does not exist (pg_upgrade keeps the slots of PostgreSQL 17 and later)", nil
	case !u.slot.Usable || u.slot.Lost:
		return nil, "it is invalidated, or belongs to another database or output plug-in", nil
	}
	if u.publication, err = r.db.Publication(ctx, r.viaRoot); err != nil {
		return nil, "", err
	}
	if !u.publication.Exists {
		return nil, fmt.Sprintf("the publication %q does not exist", r.publication), nil
	}
	u.kept = r.at.keptTables(&u.publication)
	// The traces come second, so that they show every change that the description has.
	if u.Traces, err = r.db.Traces(ctx, u.kept); err != nil {
		return nil, "", err
	}
	return u, r.at.objectionTo(u), nil
}

func (p *position) keptTables(now *Publication) (kept []Table) {
	for _, t := range now.Tables {
		if e := p.entry(t); e == nil || e.name != t.String() {
			continue
		}
		kept = append(kept, t)
		for _, part := range now.Partitions[t.OID] {
			if p.entry(part) != nil {
				kept = append(kept, part)
			}
		}
	}
	return kept
}

// objectionTo says why a database is not what pg_upgrade would have made of the position's, or returns "".
func (p *position) objectionTo(u *upgrade) string {
	const another = ", so this is not the upgraded database"
	switch landmark := p.history.landmark; {
	case p.open.change != 0 || landmark.micros != 0 && landmark.lsn >= p.lsn:
		return "the old database had changes that the connector has not read"
	case u.slot.Confirmed < p.lsn:
		return fmt.Sprintf("it is at %v, before the connector's position %v"+another, u.slot.Confirmed, p.lsn)
	case precedes(u.Published, p.horizon):
		return "the publication is older than the connector's last look at the old database" + another
	}
	hadTables := false
	for _, e := range p.tables {
		if e.partition != 0 || e.state == gone {
			continue
		}
		hadTables = true
		// A table that was replaced after the slot's position is an ordinary gap.
		if slices.ContainsFunc(u.publication.Tables, func(t Table) bool {
			return t.String() == e.name && t.OID != e.oid && precedes(t.Storage.ChangedBy, u.SlotStart)
		}) {
			return fmt.Sprintf("the table %q has another OID"+another, e.name)
		}
	}
	if hadTables && len(u.kept) == 0 {
		return "none of the captured tables exists" + another
	}
	return ""
}

// findMissedChanges compares the slot's stream with the server's statistics, which start from zero in the new cluster.
// It neither emits nor confirms anything.
func (r *run) findMissedChanges(ctx context.Context, u *upgrade) (objection string, _ error) {
	if slices.ContainsFunc(u.publication.Omits, func(op string) bool { return op != "t" }) {
		return "", nil // the statistics count rows that the stream leaves out
	}
	counted := map[uint32]int64{}
	for _, t := range u.kept {
		counted[t.OID] += u.Committed[cmp.Or(t.Partition, t.OID)]
	}
	streamed, err := r.countChanges(ctx, u.slot.Confirmed, u.End)
	if err != nil {
		return "", err
	}
	for _, t := range u.kept {
		if n := streamed[t.OID]; t.Partition == 0 && counted[t.OID] > n {
			return fmt.Sprintf("it has only %d of at least %d changes of %q since the upgrade", n, counted[t.OID], t), nil
		}
	}
	return "", nil
}

// countChanges returns the number of changed rows of each table in a part of the stream.
func (r *run) countChanges(ctx context.Context, from, end LSN) (map[uint32]int64, error) {
	r.show("comparing the upgraded database's slot with its statistics")
	if err := r.db.Start(ctx, from); err != nil {
		return nil, err
	}
	defer r.db.Stop()
	counts := map[uint32]int64{}
	for reached, asked := from, r.task.Mono(); reached < end; {
		switch m, err := r.nextMessage(&asked); {
		case err != nil:
			return nil, err
		case m.Kind == pgoutput.Insert || m.Kind == pgoutput.Update || m.Kind == pgoutput.Delete:
			counts[m.Table]++
		case m.Kind == pgoutput.Commit || m.Kind == pgoutput.Keepalive:
			reached = max(reached, m.LSN)
		}
	}
	return counts, nil
}

// adoptCatalog takes the catalog rows that pg_upgrade has written for those that the position knows. A row that is
// newer than the slot is left to differ, so that the next look at the catalog finds its gap.
func (r *run) adoptCatalog(u *upgrade) {
	isNewer := func(xid uint32) bool { return xid != 0 && !precedes(xid, u.SlotStart) }
	if !isNewer(u.Published) && !slices.ContainsFunc(u.publication.SchemasPublished, isNewer) {
		r.at.publication = u.publication.versionHash()
	}
	c := &comparison{run: r, p: &u.publication}
	for _, t := range u.kept {
		e, now, oid := r.at.entry(t), c.entryOf(t), cmp.Or(t.Partition, t.OID)
		if !slices.Contains(u.Rejoined, oid) {
			e.membership = now.membership
		}
		if now.key != 0 && !isNewer(r.keyIndex(t, u.publication.Indexes[oid]).Added) {
			e.key = now.key
		}
	}
	// Every table looks as if the upgrade had created it, which must not spare an unknown one its snapshot.
	r.at.streamedFrom = u.SlotStart
}

const startsQuery = `SELECT s.catalog_xmin, p.xmin FROM pg_replication_slots s, pg_publication p WHERE s.slot_name = $1 AND p.pubname = $2`

// tracesQuery has a row for each of the tables $1. It says whether a row behind History.Membership is from the
// transaction $3 or later, and whether the publication $2 has a row filter, which PostgreSQL 14 lacks.
const tracesQuery = `
SELECT c.oid, pg_stat_get_mod_since_analyze(c.oid),
       bool_or(least(age(r.xmin), age(i.xmin), age(d.xmin)) <= age($3::xid)), bool_or(to_jsonb(r) ->> 'prqual' IS NOT NULL)
FROM unnest($1::oid[]) c (oid) CROSS JOIN LATERAL (SELECT c.oid UNION SELECT relid::oid FROM pg_partition_ancestors(c.oid)) a (oid)
LEFT JOIN pg_publication_rel r ON r.prrelid = a.oid AND r.prpubid = (SELECT oid FROM pg_publication WHERE pubname = $2)
LEFT JOIN pg_inherits i ON i.inhrelid = a.oid
LEFT JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_namespace'::regclass
GROUP BY c.oid`

// Traces implements Catalog.
func (s *session) Traces(ctx context.Context, tables []Table) (t Traces, _ error) {
	starts, err := s.sql.Query(ctx, startsQuery, s.slot, s.publication)
	if err != nil {
		return t, err
	}
	for _, r := range starts {
		t.SlotStart, t.Published = uint32(r.Int(0)), uint32(r.Int(1))
	}
	oids := make([]string, len(tables))
	for i, table := range tables {
		oids[i] = fmt.Sprint(cmp.Or(table.Partition, table.OID))
	}
	rows, err := s.sql.Query(ctx, tracesQuery, "{"+strings.Join(oids, ",")+"}", s.publication, t.SlotStart)
	if err != nil {
		return t, err
	}
	t.Committed = map[uint32]int64{}
	for _, r := range rows {
		oid := uint32(r.Int(0))
		if r.Bool(2) {
			t.Rejoined = append(t.Rejoined, oid)
		}
		if !r.Bool(3) {
			t.Committed[oid] = r.Int(1)
		}
	}
	t.End, err = reachableEnd(ctx, s.sql)
	return t, err
}
