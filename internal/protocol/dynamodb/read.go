package dynamodb

import (
	"hash/crc32"
	"slices"
)

// readInput is what all reads have.
type readInput struct {
	tableRef
	ConsistentRead, ReturnConsumedCapacity ignored
}

type getItemInput struct {
	readInput
	Key row
}

type getItemOutput struct {
	Item row `json:",omitempty"`
}

func (r *request) getItem(in *getItemInput) (*getItemOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	name, err := t.nameOf(in.Key)
	if err != nil {
		return nil, err
	}
	found, err := load[row](r, t.rows(), name)
	return &getItemOutput{found}, err
}

// pageInput is what Scan and Query have in common.
type pageInput struct {
	readInput
	placeholders
	FilterExpression  string
	ExclusiveStartKey row
	Limit             *int
}

// page is the answer of a Scan or a Query.
type page struct {
	Items               []row
	Count, ScannedCount int
	LastEvaluatedKey    row `json:",omitempty"`

	filter condition
	limit  *int
	bytes  int
}

// beginPage returns an empty page, and the table with all its rows.
func (r *request) beginPage(in *pageInput) (p *page, t *table, all []stored, err error) {
	if in.Limit != nil && *in.Limit < 1 {
		return nil, nil, nil, errValidation.Say("Limit must be at least 1.")
	}
	p = &page{Items: []row{}, limit: in.Limit}
	if p.filter, err = in.conditionOf(in.FilterExpression); err != nil {
		return nil, nil, nil, err
	}
	if t, err = r.table(); err != nil {
		return nil, nil, nil, err
	}
	all, err = r.list(t.rows())
	return p, t, all, err
}

// add takes a row of a size, and reports whether there is room for another. Limits count
// rows before the filter. keys are the attributes by which the next page begins.
func (p *page) add(r row, size int, keys []string) bool {
	if p.filter(r) {
		p.Items, p.Count = append(p.Items, r), p.Count+1
	}
	p.ScannedCount, p.bytes = p.ScannedCount+1, p.bytes+size
	if p.limit != nil && p.ScannedCount == *p.limit || p.bytes >= maxPage {
		p.LastEvaluatedKey = r.only(keys)
	}
	return p.LastEvaluatedKey == nil
}

type scanInput struct {
	pageInput
	Segment, TotalSegments uint32
}

func (r *request) scan(in *scanInput) (*page, error) {
	segments := max(in.TotalSegments, 1)
	if in.Segment >= segments {
		return nil, errValidation.Say("Segment must be less than TotalSegments.")
	}
	p, t, all, err := r.beginPage(&in.pageInput)
	after := ""
	if err == nil && len(in.ExclusiveStartKey) > 0 {
		after, err = t.nameOf(in.ExclusiveStartKey)
	}
	if err != nil {
		return nil, err
	}
	keys := t.KeySchema.names()
	for _, s := range all {
		if s.name <= after || crc32.ChecksumIEEE([]byte(s.name))%segments != in.Segment {
			continue
		}
		if found, err := decode[row](s.Item); err != nil || !p.add(found, len(s.Value), keys) {
			return p, err
		}
	}
	return p, nil
}

type queryInput struct {
	pageInput
	IndexName              string
	KeyConditionExpression string
}

// keyCondition returns which rows the query has yet to return, in the order of keys.
func (in *queryInput) keyCondition(keys []string) (condition, error) {
	if in.KeyConditionExpression == "" {
		return nil, errValidation.Say("KeyConditionExpression must be specified.")
	}
	after := in.ExclusiveStartKey
	if err := after.normalize(0); err != nil {
		return nil, err
	}
	holds, err := in.conditionOf(in.KeyConditionExpression)
	return func(r row) bool { return holds(r) && (len(after) == 0 || compareBy(keys, r, after) > 0) }, err
}

func (r *request) query(in *queryInput) (*page, error) {
	p, t, all, err := r.beginPage(&in.pageInput)
	if err != nil {
		return nil, err
	}
	x, err := t.index(in.IndexName)
	if err != nil {
		return nil, err
	}
	keys := slices.Concat(x.KeySchema, t.KeySchema).names()
	wanted, err := in.keyCondition(keys)
	if err != nil {
		return nil, err
	}
	type match struct {
		row  row
		size int
	}
	var matches []match
	for _, s := range all {
		found, err := decode[row](s.Item)
		if err != nil {
			return nil, err
		}
		if t.hasKey(found, x.KeySchema) && wanted(found) {
			matches = append(matches, match{x.project(found, keys), len(s.Value)})
		}
	}
	slices.SortFunc(matches, func(a, b match) int { return compareBy(keys, a.row, b.row) })
	for _, m := range matches {
		if !p.add(m.row, m.size, keys) {
			break
		}
	}
	return p, nil
}

func compareBy(keys []string, a, b row) int {
	for _, key := range keys {
		if n, _ := order(a[key], b[key]); n != 0 {
			return n
		}
	}
	return 0
}
