package polylog

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Options are what a Source needs from this cluster.
type Options struct {
	Broker *broker.Broker
	// Transport belongs to the Source.
	Transport *http.Transport
	// Follow makes this cluster's definitions follow the response of /v1/mirror/definitions. It blocks.
	Follow func(definitions []byte) ([]source.Skipped, error)
	// Preview describes what Follow would change, a line for each definition. It blocks.
	Preview func(definitions []byte) ([]string, error)
}

// Source implements source.Source, and all its optional interfaces, for another Polylog.
// Each call runs on a goroutine of its own. Any node of the source serves all partitions, so they all have the
// same leader.
type Source struct {
	opts   Options
	client *client
	ctx    context.Context //nolint:containedctx // Close ends the calls
	cancel context.CancelFunc

	// mu guards applied, the checksum of the state that each partition has got last.
	mu      sync.Mutex
	applied map[record.PartitionID]stateSum

	// interruptions counts the summaries in which a log had a new term.
	interruptions atomic.Uint64

	// follower is set by the first ReadItems.
	follower *items.Follower
}

// Dial returns a source without connecting to it. A password without a user is a token.
func Dial(a *source.Address, o Options) (*Source, error) {
	c, err := newClient(a, o.Transport)
	if err != nil {
		return nil, err
	}
	s := &Source{opts: o, client: c}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Close implements source.Source.
func (s *Source) Close() {
	s.cancel()
	s.opts.Transport.CloseIdleConnections()
}

// Cluster implements source.Source.
func (s *Source) Cluster() string { return s.client.Cluster() }

// describe returns the named topics, or all if names is nil.
func (s *Source) describe(names []source.Name) (all []described, err error) {
	if names == nil {
		return ask(s.ctx, s.client, Topics, nil, nameFields, describedFields)
	}
	for part := range slices.Chunk(names, maxListed) {
		list, err := ask(s.ctx, s.client, Topics, part, nameFields, describedFields)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// Topics implements source.Source.
func (s *Source) Topics(names []source.Name, done func([]source.Topic, error)) {
	go func() {
		list, err := s.describe(names)
		topics := make([]source.Topic, len(list))
		for i := range list {
			topics[i] = list[i].topic()
		}
		done(topics, err)
	}()
}

func (d *described) topic() source.Topic {
	t := source.Topic{Name: d.name, ID: d.id, Partitions: make([]source.Partition, d.partitions)}
	for i := range t.Partitions {
		t.Partitions[i] = source.Partition{Name: d.name, TopicID: d.id, Number: int32(i), LeaderEpoch: source.NoEpoch}
	}
	t.Definition = metadata.NewTopic{
		Attributes:         d.declaration.Attributes,
		ProtocolAttributes: d.declaration.ProtocolAttributes,
		AnyKafkaName:       true,
	}
	t.Definition.Mirror.Original = d.original
	if encoded := d.declaration.Lease; encoded != nil {
		t.Definition.Queue, t.Err = lease.DecodeSettings(encoded)
	}
	return t
}

// Settings implements source.Source.
func (s *Source) Settings(names []source.Name, done func(map[source.Name][]kafkaconfig.Pair, error)) {
	go func() {
		list, err := s.describe(append([]source.Name{}, names...)) // no names must not mean all
		settings := make(map[source.Name][]kafkaconfig.Pair, len(list))
		for _, d := range list {
			settings[d.name] = d.config
		}
		done(settings, err)
	}()
}

// Ends implements source.Source.
func (s *Source) Ends(partitions []source.Partition, done func([]source.Ends, error)) {
	go func() { done(askEach(s.ctx, s.client, Ends, partitions, maxListed, partitionFields, endsFields)) }()
}

// Offsets implements source.Source.
func (s *Source) Offsets(match func(group string) bool, done func([]source.Group, error)) {
	go func() {
		groups, err := ask(s.ctx, s.client, Offsets, nil, nameFields, groupFields)
		done(slices.DeleteFunc(groups, func(g source.Group) bool { return !match(g.Name) }), err)
	}()
}

// Rules implements source.Source. The rules come with the definitions.
func (*Source) Rules(done func([]access.Rule, error)) { done(nil, nil) }

// ReadDefinitions implements source.Definer.
func (s *Source) ReadDefinitions(done func(source.Definitions, error)) {
	go func() {
		definitions, err := s.definitions(s.ctx)
		var document struct {
			Uncopied source.Uncopied `json:"uncopied"`
		}
		_ = json.Unmarshal(definitions, &document) // Follow reports a document that cannot be read
		apply := func(done func([]source.Skipped, error)) { go func() { done(s.opts.Follow(definitions)) }() }
		done(source.Definitions{Apply: apply, Uncopied: document.Uncopied}, err)
	}()
}

func (s *Source) definitions(ctx context.Context) ([]byte, error) {
	return s.client.do(ctx, http.MethodGet, "definitions?for="+ClusterID(s.opts.Broker), nil)
}

// Fetch implements source.Source.
func (s *Source) Fetch(wants []source.Want, maxBytes int, done func([]source.Fetched, error)) {
	asked := make([]want, len(wants))
	for i := range wants {
		asked[i].Want = wants[i]
		if i%maxWants == 0 {
			asked[i].maxBytes = maxBytes / (1 + (len(wants)-1)/maxWants)
		}
	}
	go func() {
		list, err := askEach(s.ctx, s.client, Records, asked, maxWants, wantFields, fetchedFields)
		results := make([]source.Fetched, len(list))
		for i := range list {
			results[i] = list[i].result(asked[i].Offset)
		}
		done(results, err)
	}()
}

// result judges what the source has sent for an offset.
func (f *fetched) result(from record.Offset) source.Fetched {
	r := source.Fetched{Err: f.err, Start: f.Start, High: f.High, Next: from}
	if f.consumed && from > 0 { // see the package comment
		r.Start, r.Consumed = 0, f.Start
	}
	switch {
	case f.err != nil:
	case f.Diverged:
		r.Err = fmt.Errorf("%w: it ends at offset %d, and does not continue the copy, which ends at %d", source.ErrTruncated, f.High, from)
	case from < f.Start && !f.consumed:
		r.Err = source.ErrRemoved
	default:
		r.Err = f.check()
		if r.Err == nil {
			r.Batches, r.Origins, r.Next = f.Batches, f.Origins, f.Next
		}
	}
	return r
}

// check verifies the checksums, and that each batch has an origin.
func (f *fetched) check() error {
	n := 0
	err := record.Walk(f.Batches, func(batch []byte, _ record.Header) error {
		n++
		_, err := record.Validate(batch, record.Checks{})
		return err
	})
	if err == nil && n != len(f.Origins) {
		err = fmt.Errorf("%d batches have %d origins", n, len(f.Origins))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", source.ErrUnreadable, err)
	}
	return nil
}
