package definitions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/draft"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// importing is one import of definitions. It adds missing objects and keeps existing ones. A
// definition that fails is reported, and the import continues.
type importing struct {
	broker *broker.Broker
	// importing.to makes the changes. In a dry run it only validates them, and importing.plan is not nil.
	to    *ops.Definer
	plan  *apitypes.Comparison
	sql   *sql.Engine
	who   access.Principal // executes the SQL statements that have no owner
	user  string           // the importing user, who gets full permissions in new vhosts
	vhost string           // the target vhost; "" to use each definition's own
	skip  bool             // if set, invalid shovels and upstreams do not count as failures

	// strictBindings is set if a binding to a missing object counts as a failure, and fromRabbitMQ if
	// the file is an export of RabbitMQ; see Binding.mayDangle.
	strictBindings, fromRabbitMQ bool

	// audit receives a copy of request for each definition. It is nil for the import at start-up.
	audit   *audit.Log
	request audit.Entry

	// Existing vhosts and policies, loaded on first use, so that the import can skip them.
	vhosts   map[string]Vhost
	policies map[policyID]Policy

	// importing.created holds the objectID of each topic, queue and stream that the import has
	// created.
	created sync.Map
	// trusted holds a metadata.Referrer for each policy and exchange of the default vhost that is as the file says.
	// refusedTopics holds the objectID of each exchange with SNS attributes that is not.
	trusted, refusedTopics sync.Map
	// alsoTrusts accepts the routes that a mirror's source has. It is nil in other imports.
	alsoTrusts metadata.Trust
	// importing.displaced holds the objects listed in kafka_names, whose usual Kafka name was
	// taken by another object. The map does not change after readKafkaNames has filled it.
	displaced map[objectID]*displacedObject

	kind        atomic.Pointer[traits] // the kind being imported
	done, total atomic.Int64           // definitions of the kind being imported

	mu           sync.Mutex // guards the fields below
	report       apitypes.ImportReport
	unread       map[string]int // counts the ignored fields
	withoutVhost int            // counts the definitions without a vhost
	later        []definition   // definitions postponed by importing.afterwards
	fatal        error          // the error that has stopped the import
}

// definition is one object to create.
type definition struct {
	what string // kind, name and vhost, for people
	make func(context.Context) error
}

// importWarning is the reason why a definition was skipped or changed, in cases that do not
// count as a failure. RabbitMQ accepts such a definition too: it either skips or changes the
// definition in the same way, or supports the feature.
type importWarning struct{ error }

func (p importWarning) Unwrap() error { return p.error }

// pass wraps err in importWarning if it matches one of the reasons.
func pass(err error, reasons ...error) error {
	for _, reason := range reasons {
		if errors.Is(err, reason) {
			return importWarning{err}
		}
	}
	return err
}

// File is a definitions file that was split into its top-level fields. Plan and Apply do not change it.
type File map[string]json.RawMessage

// Options say how a file is imported.
type Options struct {
	// Vhost receives all definitions, whichever vhost they name. If it is "", each goes to its own.
	Vhost string
	// SkipUnsupported means that invalid shovels and upstreams do not count as failures. It implies
	// SkipDangling.
	SkipUnsupported bool
	// SkipDangling means that bindings to missing objects do not count as failures, as in RabbitMQ.
	SkipDangling bool
	// Progress, if not nil, is called twice a second by the goroutine that has called Apply.
	Progress func(apitypes.ImportLine)
}

// Apply imports a file: it creates missing objects, replaces users, permissions, policies and parameters, and
// deletes nothing. A definition that fails is in the report, and the others are still imported. The import
// continues after ctx has ended. If the cluster's unavailability stops it, it returns a report and an error.
func Apply(ctx context.Context, o *ops.Operator, f File, opts Options) (*apitypes.ImportReport, error) {
	im, err := newImport(ctx, o, opts)
	if err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		im.run(context.WithoutCancel(ctx), maps.Clone(f))
	}()
	ticker := time.NewTicker(progressTime)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if k := im.kind.Load(); k != nil && opts.Progress != nil {
				opts.Progress(apitypes.ImportLine{Kind: k.part, Done: im.done.Load(), Total: im.total.Load()})
			}
		case <-ended:
			return &im.report, im.fatal
		}
	}
}

// newImport prepares an import for the request that ctx belongs to.
func newImport(ctx context.Context, o *ops.Operator, opts Options) (*importing, error) {
	if err := authorize(o, opts.Vhost); err != nil {
		return nil, err
	}
	n := o.Node()
	return &importing{
		broker: n.Broker(), to: ops.NewDefiner(n.Broker(), shard.ClientOf(ctx)), sql: n.SQL(), who: o.Who, user: o.Who.Name,
		vhost: opts.Vhost, skip: opts.SkipUnsupported, audit: n.Audit(), request: audit.RequestOf(ctx).Entry,
		report: apitypes.ImportReport{LeftOut: []apitypes.LeftOut{}}, unread: map[string]int{},
		strictBindings: !opts.SkipUnsupported && !opts.SkipDangling,
	}, nil
}

// Load imports definitions at start-up. The error names those that failed, such as changes of a mirror's copies.
func Load(n ops.Node, definitions io.Reader) error {
	parts, err := Read(definitions)
	if err != nil {
		return fmt.Errorf("reading definitions: %w", err)
	}
	// A node that lags would not know which definitions are copies.
	if err := n.Broker().Metadata.AwaitDefinitions(); err != nil {
		return fmt.Errorf("waiting for the cluster's definitions: %w", err)
	}
	return importParts(n, shard.ClientOf(context.Background()), access.GuestName, parts, nil)
}

// importParts imports lists of definitions for the server itself. A user of the given name gets full permissions
// in new vhosts.
func importParts(n ops.Node, client shard.Client, user string, parts map[string]json.RawMessage, trusts metadata.Trust) error {
	im := &importing{
		broker: n.Broker(), to: ops.NewDefiner(n.Broker(), client), sql: n.SQL(), who: listen.Peer("127.0.0.1:0"), user: user, alsoTrusts: trusts,
		report: apitypes.ImportReport{LeftOut: []apitypes.LeftOut{}}, unread: map[string]int{},
	}
	im.run(context.Background(), parts)
	Log(n.Logger(), &im.report)
	return cmp.Or(im.fatal, Failure(&im.report))
}

// Read splits a definitions file into its top-level fields. An empty body has no
// fields.
func Read(body io.Reader) (parts File, err error) {
	text, err := textfile.Read(body)
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return nil, err
	}
	if err := CheckValues(text, MaxValues+len(text)/minValueBytes); err != nil {
		return nil, err
	}
	err = textfile.UnmarshalJSON(text, &parts)
	return parts, err
}

// Log logs the report, for clients that did not request it.
func Log(l *slog.Logger, r *apitypes.ImportReport) {
	for i, x := range r.LeftOut {
		if i == maxLogged {
			l.Warn("more definitions were not imported as written", "count", int64(len(r.LeftOut)-i)+r.More)
			return
		}
		l.Warn("a definition was not imported as written", "definition", x.What, "reason", x.Why)
	}
}

// Failure returns an error that describes a report's failed definitions, or nil if there are none.
func Failure(r *apitypes.ImportReport) error {
	if r.Failed == 0 {
		return nil
	}
	lines := []string{fmt.Sprintf("%d of the definitions could not be imported; the others were imported", r.Failed)}
	for _, x := range r.LeftOut {
		if x.Failed {
			lines = append(lines, x.What+": "+x.Why)
		}
	}
	return errors.New(strings.Join(lines, "\n"))
}

// StatusOf returns the HTTP status that RabbitMQ's API has for an error of the broker.
func StatusOf(err error) int {
	switch {
	case errors.Is(err, broker.ErrNotLeader), errors.Is(err, broker.ErrClosed), errors.Is(err, broker.ErrUnknownFate),
		errors.Is(err, broker.ErrBusy), errors.Is(err, broker.ErrStorage):
		return http.StatusServiceUnavailable
	case errors.Is(err, access.ErrDenied):
		return http.StatusUnauthorized
	case errors.Is(err, access.ErrUnknownUser), errors.Is(err, broker.ErrUnknownParameter):
		return http.StatusNotFound
	}
	return http.StatusBadRequest
}

// run imports the definitions kind by kind, in dependency order.
func (im *importing) run(ctx context.Context, parts map[string]json.RawMessage) {
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		im.checkPart(part, parts[part])
	}
	im.fromRabbitMQ = exportedByRabbitMQ(parts)
	im.dropRepeatedSQSQueues(parts)
	im.readKafkaNames(parts[partKafkaNames])
	for _, kind := range kinds {
		k := kind.about()
		if k.part == partKafkaNames { // all lists that create objects have been imported
			im.importDisplaced(ctx)
			im.importPostponed(ctx)
			im.reportDisplaced()
		}
		text, there := parts[k.part]
		var items []json.RawMessage
		switch {
		case there && json.Unmarshal(text, &items) != nil:
			im.note(k.field(), errors.New("it is not a list"))
		case len(items) == 0:
		case k.global && im.vhost != "":
			im.note(k.field(), importWarning{errors.New("it is about the whole server, not about one vhost")})
		default:
			im.importAll(ctx, kind, items)
		}
	}
	for _, field := range slices.Sorted(maps.Keys(im.unread)) {
		im.note(field, importWarning{fmt.Errorf("there is no such field, so it was ignored (entries with it: %d)", im.unread[field])})
	}
	if im.withoutVhost > 0 && im.plan == nil {
		im.note("definitions without a vhost", importWarning{
			fmt.Errorf("%d went to '%s'; they can be imported into another one", im.withoutVhost, metadata.DefaultTenant),
		})
	}
	if im.fatal != nil {
		im.report.Error = im.fatal.Error()
	}
}

// checkPart reports an unknown top-level field. A non-empty list is a failure, since the user
// expects its objects to be created.
func (im *importing) checkPart(part string, text json.RawMessage) {
	if slices.Contains(remarks, part) || slices.ContainsFunc(kinds, func(k kind) bool { return k.about().part == part }) {
		return
	}
	var list []json.RawMessage
	if json.Unmarshal(text, &list) != nil || len(list) == 0 {
		im.note("field '"+part+"'", importWarning{errors.New("definitions have no such field")})
		return
	}
	var names []string
	for _, k := range kinds {
		names = append(names, k.about().part)
	}
	im.note("field '"+part+"'", errors.New("definitions have no such field"+suggestion(part, names)))
}

// suggestion returns a "did you mean" suffix for an error about a mistyped name, or "" if no
// known name is similar.
func suggestion(name string, known []string) string {
	if near := textfile.Nearest(name, known); near != "" {
		return "; did you mean '" + near + "'?"
	}
	return ""
}

// importAll imports the definitions of one kind, concurrently if the kind allows it.
func (im *importing) importAll(ctx context.Context, k kind, items []json.RawMessage) {
	im.done.Store(0)
	im.total.Store(int64(len(items)))
	im.kind.Store(k.about())
	together := importsAtOnce
	if k.about().inOrder || im.plan != nil {
		together = 1
	}
	var next atomic.Int64
	var makers sync.WaitGroup
	for range min(together, len(items)) {
		makers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)) && !im.over() && ctx.Err() == nil; i = next.Add(1) - 1 {
				if d, ok := im.readOne(k, items[i]); ok && !im.postpone(k.about(), items[i], d) {
					im.importCounted(ctx, d)
				}
				im.done.Add(1)
			}
		})
	}
	makers.Wait()
}

// importPostponed imports the definitions that importing.afterwards has postponed.
func (im *importing) importPostponed(ctx context.Context) {
	for _, d := range im.later {
		if im.over() {
			break
		}
		if effect, err := im.apply(ctx, d); err != nil {
			im.note(d.what, err)
		} else if effect == draft.Changed { // a missing object is in the plan already
			im.note(d.what, importWarning{errChanges})
		}
	}
	im.later = nil
}

// afterwards postpones a part of a definition until all topics, queues and streams exist.
func (im *importing) afterwards(d definition) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.later = append(im.later, d)
}

// over reports whether a fatal error has stopped the import.
func (im *importing) over() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.fatal != nil
}

// readOne parses an entry of a list. It adds a malformed one to the report.
func (im *importing) readOne(k kind, text json.RawMessage) (d definition, ok bool) {
	err := CheckValues(text, MaxValues)
	if err == nil {
		d, err = k.read(im, text)
	}
	if err != nil {
		im.note(fmt.Sprintf("%s %.200s", k.about().noun, text), err)
	} else if err = im.readFields(k.about(), text); err != nil {
		im.note(d.what, err)
	}
	return d, err == nil
}

// importCounted imports a definition, and adds the outcome to the report or the plan.
func (im *importing) importCounted(ctx context.Context, d definition) {
	switch effect, err := im.apply(ctx, d); {
	case errors.Is(err, errNotCompared):
		im.plan.NotCompared[im.kind.Load().part]++
	case err != nil:
		im.note(d.what, err)
	case im.plan != nil:
		im.addToPlan(d.what, effect)
	default:
		im.mu.Lock()
		im.report.Definitions++
		im.mu.Unlock()
	}
}

// apply imports a definition, and records it in the audit log. The log gets only the status of a
// failure, because the error's text may quote a secret from the file. The effect is known only in a dry run.
func (im *importing) apply(ctx context.Context, d definition) (draft.Effect, error) {
	err := d.make(ctx)
	if im.plan != nil {
		return im.to.TakeEffect(), err
	}
	e := im.request
	e.Target = d.what
	if err != nil {
		status := StatusOf(err)
		e.Error = fmt.Sprint(status, " ", http.StatusText(status))
	}
	im.audit.Changed(e)
	return draft.Unchanged, err
}

// readFields counts a definition's unknown fields. In a strict list, an unknown field is an error.
func (im *importing) readFields(k *traits, text json.RawMessage) error {
	known := strings.Fields(k.fields)
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(text, &fields) // cannot fail: text was already parsed as an object
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch {
		case slices.Contains(known, name):
		case k.strict:
			return fmt.Errorf("there is no such field as '%s'%s", name, suggestion(name, known))
		default:
			im.mu.Lock()
			im.unread[fmt.Sprintf("'%s' of %s", name, k.part)]++
			im.mu.Unlock()
		}
	}
	return nil
}

// note adds a failed, skipped or changed definition to the report. A server error ends the
// import.
func (im *importing) note(what string, err error) {
	_, harmless := errors.AsType[importWarning](err)
	im.mu.Lock()
	defer im.mu.Unlock()
	if StatusOf(err) == http.StatusServiceUnavailable {
		im.fatal = err
		return
	}
	if !harmless {
		im.report.Failed++
	}
	if len(im.report.LeftOut) >= maxLeftOut {
		im.report.More++
		return
	}
	im.report.LeftOut = append(im.report.LeftOut, apitypes.LeftOut{What: what, Why: err.Error(), Failed: !harmless})
}

// home returns the vhost that a definition goes to.
func (im *importing) home(vhost string) string {
	switch {
	case im.vhost != "":
		return im.vhost
	case vhost != "":
		return vhost
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	im.withoutVhost++
	return metadata.DefaultTenant
}
