package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

const (
	nameSetting  = "name"
	classSetting = "connector.class"
	// settingField starts the name of a setting's input. keepField starts that of the checkbox which
	// keeps a stored secret while its input is empty.
	settingField = "set."
	keepField    = "keep."
)

// connectorForm is the form that creates or edits a connector. All its state travels in its fields.
type connectorForm struct {
	connectors *connectors.Operator
	// draft has the settings as the user sees them. rest.Hidden stands for a stored secret, so that no
	// page can show one: only settings() inserts them.
	draft rest.Config
	// edited is nil for a new connector. masked has its settings without the secrets.
	edited *connect.Connector
	masked rest.Config
	// results has the outcome of a validation, by setting.
	results map[string]rest.Value

	Name, State string
	// Based is the fingerprint of the edited connector as of when the form was opened.
	Based string
	// Text holds settings as JSON or properties: those that could not be read, or that no input can hold.
	Text string
	// Failure and Success are the outcome of the last request.
	Failure, Success string

	// The remaining fields are set by layOut. Without a Class, the page offers the Classes.
	Class   *plugin.Class
	Classes []connect.Plugin
	Main    []settingInput
	Groups  []*settingGroup
	// Steps are the classes of transforms and predicates that can be added.
	Steps []option
	// Remarks are the errors and warnings about settings that have no input.
	Remarks []string
}

func openConnectorForm(q *request, c *connectors.Operator) (*view, error) {
	f := &connectorForm{connectors: c, Name: q.FormValue("name"), draft: rest.Config{classSetting: q.FormValue("class")}}
	if f.Name != "" {
		if err := f.load(); err != nil {
			return nil, err
		}
		f.draft, f.Based = f.masked, f.fingerprint()
	} else if class := c.Class(f.draft[classSetting]); class != nil {
		for _, row := range class.Settings {
			if row.Suggested != "" {
				f.draft[row.Name] = row.Suggested
			}
		}
	}
	return f.view(), nil
}

// load looks up the connector that is edited.
func (f *connectorForm) load() (err error) {
	f.edited, err = f.connectors.Get(f.Name)
	if err == nil {
		f.masked = f.connectors.Masked(f.connectors.Describe(f.edited).Config)
	}
	return err
}

// fingerprint identifies the edited connector and its settings. It leaves out the secrets, which the form
// keeps as they are when it is saved, and the state, which may change meanwhile.
func (f *connectorForm) fingerprint() string {
	return fmt.Sprintf("%v-%x", f.edited.ID(), sha256.Sum256([]byte(rest.FormatProperties(f.masked))))
}

// withConnectorForm returns a handler that reads the posted form and acts on it. If that fails, the form is
// shown again with the reason, so that no input is lost.
func withConnectorForm(act func(*request, *connectorForm) (*view, error)) func(*request) (*view, error) {
	return withConnectors(func(q *request, c *connectors.Operator) (v *view, err error) {
		f := &connectorForm{connectors: c}
		err = f.read(q)
		if err == nil {
			audit.RequestOf(q.Context()).Target = f.Name // which may have been pasted
			v, err = act(q, f)
		}
		if err != nil {
			f.Failure = capital(err.Error()) + "."
			q.show(ops.KindOf(err).HTTPStatus(), f.view())
		}
		return v, nil
	})
}

// read takes the settings from the inputs, and then from the pasted text.
func (f *connectorForm) read(q *request) error {
	form := q.PostForm
	f.Name, f.State, f.Based, f.Text = strings.TrimSpace(form.Get("name")), form.Get("state"), form.Get("based"), form.Get("text")
	f.draft = rest.Config{classSetting: form.Get("class")}
	for field := range form {
		if name, ok := strings.CutPrefix(field, settingField); ok && form.Get(field) != "" {
			f.draft[name] = form.Get(field)
		} else if ok && form.Has(keepField+name) {
			f.draft[name] = rest.Hidden
		}
	}
	if len(form) > maxConnectorFields || len(f.Text) > maxConnectorText {
		clear(f.draft)
		f.Text = ""
		return wrong("a connector's form may have %d fields, and %s of pasted text", maxConnectorFields, display.Size(maxConnectorText))
	}
	if f.Based != "" {
		if err := f.load(); err != nil {
			return err
		}
		if f.fingerprint() != f.Based {
			return ops.Errorf(ops.Conflict, "the connector was changed after this form was opened: reload the page to see its settings")
		}
	}
	return f.readText()
}

func (f *connectorForm) readText() error {
	pasted, err := rest.ParseFile([]byte(f.Text))
	switch {
	case err != nil:
		return wrong("the pasted settings cannot be read: %w", err)
	case len(pasted.Config) > maxConnectorFields/2:
		return wrong("the pasted text has %s, which is too many for a connector", count(len(pasted.Config), "setting"))
	case f.connectors.Class(cmp.Or(pasted.Config[classSetting], f.draft[classSetting])) == nil:
		return wrong("the setting %s must name a built-in connector; others run in Kafka Connect's own workers", classSetting)
	}
	for name, value := range pasted.Config {
		if value != "" || f.draft[name] != rest.Hidden { // like an empty input, an empty value keeps a secret
			f.draft[name] = value
		}
	}
	f.Name, f.State, f.Text = cmp.Or(f.Name, pasted.Name), cmp.Or(pasted.InitialState, f.State), ""
	return nil
}

// settings returns the draft with the connector's name and its stored secrets.
func (f *connectorForm) settings() rest.Config {
	config := maps.Clone(f.draft)
	config[nameSetting] = f.Name
	if f.edited != nil {
		for name, stored := range f.connectors.Describe(f.edited).Config {
			if config[name] == rest.Hidden {
				config[name] = stored
			}
		}
	}
	return config
}

// reshapeConnectorForm shows the form again with the inputs that its settings now call for. It may add or
// remove a transform or a predicate.
func reshapeConnectorForm(q *request, f *connectorForm) (*view, error) {
	if list, class, ok := strings.Cut(q.PostFormValue("step"), " "); ok && q.PostForm.Has("add") {
		aliases := f.aliases(list)
		stem, _, _ := strings.Cut(shortClass(class), "$")
		alias := stem
		for n := 2; slices.Contains(aliases, alias); n++ {
			alias = fmt.Sprint(stem, n)
		}
		f.draft[list], f.draft[list+"."+alias+".type"] = strings.Join(append(aliases, alias), ","), class
	}
	if prefix := q.PostFormValue("remove"); prefix != "" {
		list, alias, _ := strings.Cut(strings.TrimSuffix(prefix, "."), ".")
		sections := f.connectors.Sections(f.draft)
		maps.DeleteFunc(f.draft, func(name, _ string) bool { return sectionOf(sections, name).Prefix == prefix })
		f.draft[list] = strings.Join(slices.DeleteFunc(f.aliases(list), func(a string) bool { return a == alias }), ",")
		if f.draft[list] == "" {
			delete(f.draft, list)
		}
	}
	return f.view(), nil
}

// aliases returns the items of the setting transforms or predicates.
func (f *connectorForm) aliases(list string) []string {
	return strings.Fields(strings.ReplaceAll(f.draft[list], ",", " "))
}

// validate checks the settings and connects, and returns the number of errors.
func (f *connectorForm) validate(q *request) (int, error) {
	v, err := f.connectors.Validate(q.Context(), f.settings())
	f.results = map[string]rest.Value{}
	for _, checked := range v.Configs {
		f.results[checked.Value.Name] = checked.Value
	}
	return v.ErrorCount, err
}

func testConnector(q *request, f *connectorForm) (*view, error) {
	faults, err := f.validate(q)
	if err != nil {
		return nil, err
	}
	if _, err := f.connectors.Get(f.Name); err == nil && f.edited == nil {
		return nil, ops.Errorf(ops.Conflict, "the connector %q already exists: choose another name", f.Name)
	}
	if faults > 0 {
		f.Failure = "The settings have " + count(faults, "error") + "."
	} else {
		f.Success = "The test has passed. Nothing was saved."
	}
	return f.view(), nil
}

func putConnector(q *request, f *connectorForm) (*view, error) {
	// Put validates too, but its error does not say which input each problem belongs to.
	if faults, err := f.validate(q); err != nil || faults > 0 {
		return nil, cmp.Or(err, wrong("nothing was saved: the settings have %s", count(faults, "error")))
	}
	stored, created, err := f.connectors.Put(q.Context(), connect.Request{
		Name:   f.Name,
		Config: f.settings(),
		Create: f.edited == nil,
		State:  f.State,
		Based:  f.edited,
	})
	if err != nil {
		return nil, err
	}
	outcome := "The settings of the connector %s were saved.%s"
	if created {
		outcome = "The connector %s was created.%s"
	}
	warnings := ""
	if len(stored.Warnings) > 0 {
		warnings = " Warnings: " + strings.Join(stored.Warnings, "; ")
	}
	if created && stored.Type == rest.Source && !awaitSource(q.Context(), f.connectors, f.Name) {
		warnings = " It may not capture changes yet: wait until its state is Running." + warnings
	}
	return q.done("connector", []string{"name", f.Name}, outcome, f.Name, warnings)
}

// The form waits at most sourceStartTime for a new source, and looks at it every sourcePollTime.
const (
	sourceStartTime = 10 * time.Second
	sourcePollTime  = 50 * time.Millisecond
)

// awaitSource waits while a new source starts. It returns false if the source has failed or is still starting.
func awaitSource(ctx context.Context, c *connectors.Operator, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, sourceStartTime)
	defer cancel()
	for {
		x, err := c.Get(name)
		if err != nil {
			return false
		}
		if status := c.Statuses(ctx, x)[0]; !status.Pending() {
			return status.Connector.State != rest.Failed
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(sourcePollTime):
		}
	}
}

func (f *connectorForm) view() *view {
	f.layOut()
	title := "New connector"
	if f.Based != "" {
		title = "Edit " + f.Name
	}
	return &view{page: "connector-form", Title: title, Scripts: []string{"connector.js"}, Data: f}
}
