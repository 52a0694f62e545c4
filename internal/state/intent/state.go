package intent

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// A shard that has reached one of these limits stores no further intent.
const (
	maxRecords = 1 << 17
	maxBytes   = 128 << 20
)

// Errors that a command can return.
var (
	// ErrFenced refuses the sender or finisher of a transaction that another finisher has taken over.
	ErrFenced = errors.New("the transaction has been taken over")
	// ErrFinished means that the home shard has no such intent, and will not store it later.
	ErrFinished = errors.New("the transaction is finished, or has not begun")
	// ErrFull refuses a new intent.
	ErrFull = errors.New("too many transactions are unfinished")
)

// Open describes a record.
type Open struct {
	ID
	Home record.ShardID
	// Progressed is the log time of the record's latest step, or 0 without one.
	Progressed record.LogTime
}

type entry struct {
	Record
	progressed record.LogTime
	// paged is set once a checkpoint has included the record. Most are cleared before, and cost it nothing.
	paged bool
}

// State is the records of a shard. It belongs to the shard's loop.
type State struct {
	records map[ID]*entry
	bytes   int // of the intents
	// floors has each sender's highest number that was taken over and cleared.
	floors map[Sender]uint64
	// pages are named by a record's id, or by a sender and the number 0 for its floor.
	pages *page.Set[ID]
}

// New returns a state without records.
func New() *State {
	s := &State{records: map[ID]*entry{}, floors: map[Sender]uint64{}}
	s.pages = page.New(s.encodePage)
	return s
}

// Admit returns why the other parts of a step's bundle must not be applied, or nil. Errors: ErrFenced, ErrFull.
func (s *State) Admit(c *Step) error {
	switch e := s.records[c.ID]; {
	case fault.On(fault.StepAfterFence):
	case e != nil && e.Epoch != c.Epoch, e == nil && (c.Epoch != 0 || c.Number <= s.floors[c.Sender]):
		return ErrFenced
	case e == nil && len(c.Intent) > 0 && (len(s.records) >= maxRecords || s.bytes >= maxBytes):
		return ErrFull
	}
	return nil
}

// Apply applies a command, and returns its result. A Step must have passed Admit. Errors: ErrFenced, ErrFinished.
func (s *State) Apply(now record.LogTime, cmd Command) (*Record, error) {
	switch c := cmd.(type) {
	case *Step:
		e := s.change(c.ID, c.Home)
		e.progressed = now
		e.Progress.Add(c.Progress)
		if len(e.Intent) == 0 {
			e.Intent, s.bytes = c.Intent, s.bytes+len(c.Intent)
		}
	case *Take:
		if !s.hasIntent(c.ID) {
			s.raiseFloor(c.ID) // the first commit may still be under way
			return nil, ErrFinished
		}
		e := s.change(c.ID, 0)
		e.Epoch++
		return &Record{Home: e.Home, Epoch: e.Epoch, Progress: e.Progress}, nil
	case *Fence:
		e := s.change(c.ID, c.Home)
		if e.Epoch > c.Epoch {
			return nil, ErrFenced
		}
		e.Epoch = c.Epoch
		return new(e.Record), nil
	case *Confirm:
		return s.confirm(c)
	case *Clear:
		for _, id := range c.IDs {
			s.clear(id)
		}
	}
	return nil, nil
}

func (s *State) hasIntent(id ID) bool { return s.records[id] != nil && len(s.records[id].Intent) > 0 }

func (s *State) confirm(c *Confirm) (*Record, error) {
	switch e := s.records[c.ID]; {
	case !s.hasIntent(c.ID):
		return nil, ErrFinished
	case e.Epoch != c.Epoch:
		return nil, ErrFenced
	default:
		return new(e.Record), nil
	}
}

// change returns a record that may be changed, and creates it if necessary.
func (s *State) change(id ID, home record.ShardID) *entry {
	e := s.records[id]
	if e == nil {
		e = &entry{Record: Record{Home: home}}
		s.records[id] = e
	} else if e.paged {
		page.Touch(s.pages, id)
	}
	return e
}

func (s *State) clear(id ID) {
	e := s.records[id]
	if e == nil {
		return
	}
	if e.Epoch > 0 {
		s.raiseFloor(id)
	}
	if e.paged {
		page.Touch(s.pages, id)
	}
	s.bytes -= len(e.Intent)
	delete(s.records, id)
}

func (s *State) raiseFloor(id ID) {
	page.Touch(s.pages, ID{Sender: id.Sender})
	s.floors[id.Sender] = max(s.floors[id.Sender], id.Number)
}

// Len returns the number of records.
func (s *State) Len() int { return len(s.records) }

// List returns the records, ordered by id.
func (s *State) List() []Open {
	list := make([]Open, 0, len(s.records))
	for _, id := range slices.SortedFunc(maps.Keys(s.records), ID.Compare) {
		list = append(list, Open{id, s.records[id].Home, s.records[id].progressed})
	}
	return list
}

// Freeze begins a checkpoint of the present state.
func (s *State) Freeze() {
	for _, o := range s.List() {
		if e := s.records[o.ID]; !e.paged {
			page.Touch(s.pages, o.ID)
			e.paged = true
		}
	}
	page.Freeze(s.pages)
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and reports whether all
// were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(id ID, value []byte) { emit(codec.AppendFields(nil, id.Fields), value) }) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, id ID) ([]byte, bool) {
	if id.Number == 0 {
		return codec.AppendUvarint(dst, s.floors[id.Sender]), true
	}
	if e := s.records[id]; e != nil {
		return codec.AppendFields(dst, e.fields), true
	}
	return dst, false
}

func (e *entry) fields(f *codec.Fields) {
	e.Fields(f)
	codec.Int(f, &e.progressed)
}

// RestorePage loads one checkpoint page. Pages may come in any order.
func (s *State) RestorePage(key, value []byte) error {
	var id ID
	k, r := codec.NewReader(key), codec.NewReader(value)
	k.Fields(id.Fields)
	if id.Number == 0 {
		var floor uint64
		r.Fields(func(f *codec.Fields) { codec.Uint(f, &floor) })
		s.floors[id.Sender] = floor
	} else {
		e := &entry{paged: true}
		r.Fields(e.fields)
		s.records[id], s.bytes = e, s.bytes+len(e.Intent)
	}
	if err := errors.Join(k.Close(), r.Close()); err != nil {
		return fmt.Errorf("restoring the record of a transaction: %w", err)
	}
	return nil
}

// Restored ends a restore.
func (*State) Restored() error { return nil }
