package apitypes

// The values of Access.Read and Access.Write.
const (
	AccessAllowed = "allowed"
	AccessDenied  = "denied"
	AccessNone    = "none"
)

// Access is how a user reaches the messages of an object.
type Access struct {
	User   string       `json:"user" yaml:"user"`
	Object AccessObject `json:"object" yaml:"object"`
	Read   string       `json:"read" yaml:"read" doc:"The user's own right: allowed, denied by a rule, or none."`
	Write  string       `json:"write" yaml:"write" doc:"As read."`
	Paths  []AccessPath `json:"paths" yaml:"paths" doc:"The indirect ways. Each route that a message can take is in at least one. Routing keys and filters are not considered."`
	// Omitted counts the paths beyond the limit of a response.
	Omitted int `json:"omitted,omitempty" yaml:"omitted,omitempty" doc:"The number of further paths, which did not fit."`
}

// Direct returns the user's own rights in words.
func (a *Access) Direct() string {
	if a.Read == a.Write {
		return a.Read
	}
	return "read: " + a.Read + ", write: " + a.Write
}

// AccessObject is a place where messages are.
type AccessObject struct {
	Kind   string `json:"kind" yaml:"kind" doc:"topic, which includes queues and streams; exchange; any-queue or any-exchange, if the message chooses; or outside, for another system."`
	Tenant string `json:"tenant,omitempty" yaml:"tenant,omitempty"`
	Name   string `json:"name,omitempty" yaml:"name,omitempty"`
}

// AccessPath is an indirect way to read or write an object's messages.
type AccessPath struct {
	Access string `json:"access" yaml:"access" doc:"read or write."`
	Text   string `json:"text" yaml:"text" doc:"The path in words."`
	// Grant is "" if the user has an ordinary right at the far end of the path.
	Grant  string        `json:"grant,omitempty" yaml:"grant,omitempty" doc:"What admits the user at its end of the path, unless an ordinary right does: amq.default, policymaker or administrator."`
	Routes []AccessRoute `json:"routes,omitempty" yaml:"routes,omitempty" doc:"In the order in which a message takes them."`
}

// AccessRoute is one step of an AccessPath.
type AccessRoute struct {
	Kind string       `json:"kind" yaml:"kind" doc:"binding, subscription, alternate-exchange, dead-letter, share-group, shovel, federation, query, connector, mirror, trace, or choice for the step out of any-queue or any-exchange."`
	Name string       `json:"name,omitempty" yaml:"name,omitempty" doc:"The name of the shovel, upstream, query, connector or group."`
	From AccessObject `json:"from" yaml:"from"`
	To   AccessObject `json:"to" yaml:"to"`
}

// Findings are the paths that lead around deny rules.
type Findings struct {
	Found []Access `json:"found" yaml:"found" doc:"Each has only the paths for the denied operations."`
	// Incomplete is set if the rules cover more users and objects than one request checks.
	Incomplete bool `json:"incomplete,omitempty" yaml:"incomplete,omitempty" doc:"The rules cover more users and objects than were checked."`
}
