package syntax

import "slices"

// namedQuery is a query that WITH has named. The parser puts it in as a subquery wherever FROM or JOIN has that name,
// so a tree has no WITH, and several sources may share one *Query.
type namedQuery struct {
	name  string
	query *Query
	size  querySize
}

// querySize is what a query counts against the limits of a statement. Each use of a named query counts again,
// because a short statement could otherwise describe a tree of exponential size.
type querySize struct{ sources, tokens, bytes int }

func (p *parser) size() querySize {
	return querySize{sources: p.sources, tokens: p.tokens, bytes: p.token.offset + p.repeatedBytes}
}

// namedQueries parses the list after WITH. Each query can read the earlier ones.
func (p *parser) namedQueries() {
	if p.token.is("RECURSIVE") && !p.peek().is("AS") {
		failAt(p.token, "WITH cannot be RECURSIVE; for a hierarchy of known depth, write one JOIN with a subquery for each level")
	}
	outer := len(p.namedInScope)
	for more := true; more; more = p.accept(",") {
		name := p.name("the name of a query")
		if slices.ContainsFunc(p.namedInScope[outer:], func(q namedQuery) bool { return q.name == name.Text }) {
			failAt(name, "WITH has two queries named %s; rename one", FormatName(name.Text))
		}
		if p.token.is("(") {
			failAt(p.token, "a query of WITH takes no list of columns; name them with AS in its SELECT")
		}
		p.expect("AS")
		if !p.acceptPhrase("NOT", "MATERIALIZED") { // neither hint changes a result
			p.accept("MATERIALIZED")
		}
		p.expect("(")
		p.countSources(name, 1)
		start := p.size()
		q := p.query()
		end := p.size()
		p.expect(")")
		size := querySize{sources: end.sources - start.sources, tokens: end.tokens - start.tokens, bytes: end.bytes - start.bytes}
		p.namedInScope = append(p.namedInScope, namedQuery{name: name.Text, query: q, size: size})
	}
}

// expandNamed turns a source into a subquery if it has the name of a query of WITH.
func (p *parser) expandNamed(s *Source) {
	for _, named := range slices.Backward(p.namedInScope) {
		if s.Topic || named.name != s.Name {
			continue
		}
		p.countSources(s, named.size.sources)
		p.tokens += named.size.tokens
		p.repeatedBytes += named.size.bytes
		if p.tokens > maxTokens || p.size().bytes > MaxStatementBytes {
			failAt(s, "the statement is too long with the queries of WITH written out; split it into several")
		}
		if s.Alias.Text == "" {
			s.Alias = Name{Pos: s.Pos, Text: s.Name}
		}
		s.Name, s.Query = "", named.query
		return
	}
}

func (p *parser) countSources(at Node, n int) {
	p.sources += n
	if p.sources > maxSources {
		failAt(at, "the statement reads more than %d sources; split it into several queries", maxSources)
	}
}
