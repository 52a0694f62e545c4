package apitypes

// ImportLine is one line of the response to POST /api/definitions?report=true: the import's
// progress or, in the last line, the report.
type ImportLine struct {
	// Kind is the kind of object being imported, in the plural. Total is the number of
	// definitions of that kind, and Done is how many have been processed.
	Kind  string `json:"kind,omitempty"`
	Done  int64  `json:"done,omitempty"`
	Total int64  `json:"total,omitempty"`

	Report *ImportReport `json:"report,omitempty"`
}

// ImportReport is the outcome of an import of definitions.
type ImportReport struct {
	// Definitions counts the definitions that now exist on the server as written in the file.
	Definitions int64 `json:"definitions" yaml:"definitions"`
	// Failed counts the definitions that could not be imported.
	Failed int64 `json:"failed" yaml:"failed"`
	// LeftOut lists the definitions that failed, were skipped or were imported with changes.
	// More counts those beyond the list's size limit.
	LeftOut []LeftOut `json:"leftOut" yaml:"leftOut"`
	More    int64     `json:"more,omitempty" yaml:"more,omitempty"`
	// Error is the reason why the import ended early, or "".
	Error string `json:"error,omitempty" yaml:"error,omitempty"`
}

// LeftOut is a definition or field that was not imported as written.
type LeftOut struct {
	What   string `json:"what" yaml:"what"`
	Why    string `json:"why" yaml:"why"`
	Failed bool   `json:"failed" yaml:"failed"`
}

// Comparison is the outcome of an import's dry run.
type Comparison struct {
	// Missing lists the objects that do not exist.
	Missing []string `json:"missing,omitempty" yaml:"missing,omitempty"`
	// Different lists the objects that exist with other settings, and the invalid definitions, which
	// Failed counts.
	Different []LeftOut `json:"different,omitempty" yaml:"different,omitempty"`
	Failed    int64     `json:"failed" yaml:"failed"`
	// More counts the entries beyond the size limit of those two lists.
	More int64 `json:"more,omitempty" yaml:"more,omitempty"`
	// Same counts the objects that exist as the file defines them.
	Same int64 `json:"same" yaml:"same"`
	// NotCompared counts the definitions that only an import can judge, by the name of their list:
	// SQL statements, which are only parsed, and the Kafka names of missing objects.
	NotCompared map[string]int64 `json:"notCompared,omitempty" yaml:"notCompared,omitempty"`
}
