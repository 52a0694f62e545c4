package apitypes

// ImportLine is a line of the answer to POST /api/definitions?report=true: how far the
// import is, or, in the last line, the report.
type ImportLine struct {
	// Kind is what is being made, in the plural; Done of Total of them are looked at.
	Kind  string `json:"kind,omitempty"`
	Done  int64  `json:"done,omitempty"`
	Total int64  `json:"total,omitempty"`

	Report *ImportReport `json:"report,omitempty"`
}

// ImportReport says what became of definitions.
type ImportReport struct {
	// Definitions counts those that are on the server as the file has them.
	Definitions int64 `json:"definitions" yaml:"definitions"`
	// Failed counts those that cannot be here.
	Failed int64 `json:"failed" yaml:"failed"`
	// LeftOut has what failed, and what was left out or made in another way; More
	// counts those that the list has no room for.
	LeftOut []LeftOut `json:"leftOut" yaml:"leftOut"`
	More    int64     `json:"more,omitempty" yaml:"more,omitempty"`
	// Error is why the import has ended early, "" if it has not.
	Error string `json:"error,omitempty" yaml:"error,omitempty"`
}

// LeftOut is a definition, or a field, that is not on the server as the file has it.
type LeftOut struct {
	What   string `json:"what" yaml:"what"`
	Why    string `json:"why" yaml:"why"`
	Failed bool   `json:"failed" yaml:"failed"`
}
