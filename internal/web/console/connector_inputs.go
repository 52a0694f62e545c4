package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// settingInput is the input of one setting in a connector's form.
type settingInput struct {
	Name, Value, Default, Doc string
	Required, Secret          bool
	// Stored means that the setting has a stored secret, which the page does not contain. Keep means
	// that an empty input stands for it.
	Stored, Keep bool
	// Options is not empty for a choice. Reshapes means that the choice decides which other inputs there are.
	Options          []option
	Reshapes         bool
	Errors, Warnings []string
}

// option is one value of a choice.
type option struct{ Value, Label string }

// settingGroup is a part of the form that can be folded.
type settingGroup struct {
	Title  string
	Inputs []settingInput
	// Step is the prefix of the settings of a transform or predicate, and otherwise "".
	Step string
	// Given counts the inputs that have a value. Open is set if one has an error or a warning, or lacks a
	// required value.
	Given int
	Open  bool
}

// otherSettings is the group of the settings that no table offers by name.
const otherSettings = "Other settings"

// stepLists maps the types of plugins to the settings that list their aliases.
var stepLists = map[string]string{"transformation": "transforms", "predicate": "predicates"}

// shortClass returns the name of a class without its package.
func shortClass(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// layOut creates an input for each setting that the tables offer, and for each other one in the draft.
func (f *connectorForm) layOut() {
	var converters []string
	for _, p := range f.connectors.Plugins() {
		switch list := stepLists[p.Type]; {
		case list != "":
			f.Steps = append(f.Steps, option{list + " " + p.Class, shortClass(p.Class) + " (" + strings.TrimSuffix(list, "s") + ")"})
		case p.Type == rest.Source || p.Type == rest.Sink:
			f.Classes = append(f.Classes, p)
		default:
			converters = append(converters, p.Class)
		}
	}
	f.Class = f.connectors.Class(f.draft[classSetting])
	if f.Class == nil {
		return
	}
	placed, awkward := f.withoutInputs()
	sections := f.connectors.Sections(f.draft)
	for _, s := range sections {
		for _, row := range connect.Offered(s.Table) {
			names := append([]string{row.Name}, row.Aliases...) // the input takes the name that the draft uses
			row.Name = s.Prefix + names[max(slices.IndexFunc(names, func(name string) bool { return f.draft[s.Prefix+name] != "" }), 0)]
			if placed[row.Name] {
				continue
			}
			placed[row.Name] = true
			if isConverter(row.Name) {
				row.Values = converters
			}
			f.place(s.Prefix, &row)
		}
	}
	masked := f.connectors.Masked(f.draft)
	for _, name := range slices.Sorted(maps.Keys(f.draft)) {
		if !placed[name] {
			row := plugin.Setting{Name: name, Group: otherSettings}
			placed[name] = true
			if masked[name] == rest.Hidden {
				row.Type = plugin.Password
			}
			f.place("", &row)
		}
	}
	slices.SortStableFunc(f.Main, func(a, b settingInput) int { return a.rank() - b.rank() })
	for _, name := range slices.Sorted(maps.Keys(f.results)) {
		if _, inText := awkward[name]; inText || !placed[name] || name == classSetting || name == nameSetting {
			for _, message := range slices.Concat(f.results[name].Errors, f.results[name].Warnings) {
				f.Remarks = append(f.Remarks, name+": "+message)
			}
		}
	}
	f.Text = cmp.Or(f.Text, rest.FormatProperties(awkward))
}

// rank puts the required inputs first. A sink needs its topics too, unless another setting replaces them.
func (in *settingInput) rank() int {
	if in.Required || in.Name == "topics" {
		return 0
	}
	return 1
}

func isConverter(name string) bool {
	return slices.Contains([]string{"key.converter", "value.converter", "header.converter"}, name)
}

// withoutInputs returns the names that get no input. Among them are the awkward settings, which an input
// would change: a browser removes line breaks, and an empty input means that the setting is absent.
func (f *connectorForm) withoutInputs() (names map[string]bool, awkward rest.Config) {
	names, awkward = map[string]bool{nameSetting: true, classSetting: true}, rest.Config{}
	for name, value := range f.draft {
		if !names[name] && (value == "" || strings.ContainsFunc(name+value, unicode.IsControl)) {
			names[name], awkward[name] = true, value
		}
	}
	return names, awkward
}

// sectionOf returns the section with the longest prefix of a setting's name.
func sectionOf(sections []connect.Section, name string) (found connect.Section) {
	for _, s := range sections {
		if strings.HasPrefix(name, s.Prefix) && len(s.Prefix) >= len(found.Prefix) {
			found = s
		}
	}
	return found
}

// place adds a setting's input to the main inputs or to its group. The row has the setting's full name.
func (f *connectorForm) place(prefix string, row *plugin.Setting) {
	in := f.input(row)
	if prefix == "" && (row.Required || row.Common) && !in.Reshapes {
		f.Main = append(f.Main, in)
		return
	}
	title, step := row.Group, ""
	switch kind, alias, _ := strings.Cut(strings.TrimSuffix(prefix, "."), "."); {
	case in.Reshapes: // a converter is chosen above its own settings
		title = capital(strings.ReplaceAll(row.Name, ".", " "))
	case kind == "transforms" || kind == "predicates":
		title, step = capital(strings.TrimSuffix(kind, "s"))+" "+alias, prefix
	case prefix != "":
		title = capital(kind) + " " + alias
	case row.Name == "transforms" || row.Name == "predicates":
		title = "Order of transforms"
	}
	i := slices.IndexFunc(f.Groups, func(g *settingGroup) bool { return g.Title == title })
	if i < 0 {
		i, f.Groups = len(f.Groups), append(f.Groups, &settingGroup{Title: title, Step: step})
	}
	g := f.Groups[i]
	g.Inputs = append(g.Inputs, in)
	if f.draft[in.Name] != "" {
		g.Given++
	}
	g.Open = g.Open || len(in.Errors)+len(in.Warnings) > 0 || in.Required && f.draft[in.Name] == ""
}

func (f *connectorForm) input(row *plugin.Setting) settingInput {
	value, result := f.draft[row.Name], f.results[row.Name]
	in := settingInput{
		Name:     row.Name,
		Value:    value,
		Default:  row.Default,
		Doc:      row.Doc,
		Required: row.Required && row.Default == "" && f.draft[row.Fallback] == "",
		Secret:   row.Type == plugin.Password,
		Reshapes: isConverter(row.Name),
		Errors:   result.Errors,
		Warnings: result.Warnings,
	}
	if f.masked[row.Name] == rest.Hidden {
		in.Secret, in.Stored, in.Keep = true, true, value != ""
		if value == rest.Hidden {
			in.Value = ""
		}
		return in
	}
	values := row.Values
	if row.Type == plugin.Boolean {
		values = []string{"true", "false"}
	}
	if len(values) == 0 || row.Type == plugin.List {
		return in
	}
	in.Options = []option{{}}
	if row.Default != "" {
		in.Options[0].Label = shortClass(row.Default) + " (default)"
	}
	for _, v := range values {
		in.Options = append(in.Options, option{v, shortClass(v)})
	}
	if value != "" && !slices.Contains(values, value) { // another spelling, a placeholder or a mistake
		in.Options = append(in.Options, option{value, value})
	}
	return in
}

// ClassName returns the class as the draft spells it, since a connector may act on the spelling.
func (f *connectorForm) ClassName() string { return f.draft[classSetting] }
