package opstest

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// shown is a finding as every display identifies it. Its state is its severity, or "muted".
type shown struct{ code, object, state string }

func shownOf(findings ...apitypes.Finding) (all []shown) {
	for _, f := range findings {
		s := shown{f.Code, apitypes.HealthRule{Kind: f.Object.Kind, Name: f.Object.Name}.Object(), f.Severity}
		if f.MutedBy != nil {
			s.state = "muted"
		}
		all = append(all, s)
	}
	return all
}

func shownIn(report apitypes.Health) []shown {
	all := shownOf(slices.Concat(report.Notes, report.Muted)...)
	for _, c := range report.Checks {
		all = append(all, shownOf(c.Findings...)...)
	}
	return all
}

// only returns the selected findings as a sorted set.
func only(all []shown, selects func(shown) bool) []shown {
	all = slices.DeleteFunc(slices.Clone(all), func(s shown) bool { return !selects(s) })
	slices.SortFunc(all, func(a, b shown) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return slices.Compact(all)
}

func (s shown) alerts() bool { return s.state != "note" && s.state != "muted" }

var (
	findingRow    = regexp.MustCompile(`<li data-code="(\w+)" data-object="([^"]*)"><div><span class="mark \w*">(\w+)<`)
	findingSeries = regexp.MustCompile(`(?m)^polylog_health_(finding|muted)\{code="(\w+)".*,object="([^"]*)".*,severity="(\w+)".*\} 1$`)
	objectLink    = regexp.MustCompile(`<a class="(?:row|button)" href="((?:queue|topic|stream|group|exchange|connector|sql-query)\?[^"]*|exchanges)"`)
)

func shownOn(page string) (all []shown) {
	for _, m := range findingRow.FindAllStringSubmatch(page, -1) {
		all = append(all, shown{m[1], m[2], strings.ToLower(m[3])})
	}
	return all
}

func shownByMetrics(page string) (all []shown) {
	for _, m := range findingSeries.FindAllStringSubmatch(page, -1) {
		if m[1] == "muted" {
			m[4] = "muted"
		}
		all = append(all, shown{m[2], m[3], m[4]})
	}
	return all
}

// pattern is the objects of one application, whose displays are compared.
type pattern struct {
	*node
	// owns selects the objects by their names.
	owns func(name string) bool
	// step, if not nil, runs before each look at a display, for a problem that would end without traffic.
	step func()
}

// waitsForLimit reports whether a finding appears only after its object's limit.
func waitsForLimit(f apitypes.Finding) bool {
	return f.Code == "READER_BEHIND" || f.Code == "UNROUTABLE"
}

// displays waits until the API, the command, the console and the metrics all show exactly the given alerts, and the
// same notes and muted findings. Only the first two take a limit with a request, so it sets a rule of 1 ms for the
// objects that are behind. The rule stays, and so it also judges the repair.
func (p pattern) displays(alerts ...apitypes.Finding) {
	p.t.Helper()
	p.node = p.as("")
	for _, f := range alerts {
		if waitsForLimit(f) {
			p.cli("health", "expect", shownOf(f)[0].object, "--stream", f.Object.Stream, "--max-lag", "1ms")
		}
	}
	want, last := only(shownOf(alerts...), shown.alerts), ""
	p.eventually(fmt.Sprintf("all displays show %v", want), func() bool {
		differences := strings.Join(p.differences(want), "\n")
		if differences != last && differences != "" {
			p.t.Log(differences)
		}
		last = differences
		return differences == ""
	})
}

// concerns includes the checks without a result, which could hide a finding.
func (p pattern) concerns(s shown) bool {
	kind, name, _ := strings.Cut(s.object, "/")
	return kind == "check" || p.owns(name)
}

// differences looks at each display once, and describes those that are wrong.
func (p pattern) differences(alerts []shown) (wrong []string) {
	advance := func() {
		if p.step != nil {
			p.step()
		}
	}
	compare := func(display string, got, want []shown) {
		got = only(got, p.concerns)
		if !slices.Equal(got, want) {
			wrong = append(wrong, fmt.Sprintf("%s shows %v, want %v", display, got, want))
		}
	}
	advance()
	all := only(shownIn(decoded[apitypes.Health](p.node, p.api("GET", "/v1/health", ""))), p.concerns)
	compare("the API", only(all, shown.alerts), alerts)
	if wrong != nil {
		return wrong
	}
	withoutNotes := only(all, func(s shown) bool { return s.state != "note" })
	compare("the metric", shownByMetrics(p.api("GET", "/metrics", "")), withoutNotes)

	advance()
	out, errs, code := p.tryCLI("", "health", "-o", "json")
	compare("the command", shownIn(decoded[apitypes.Health](p.node, out)), all)
	critical := slices.ContainsFunc(alerts, func(s shown) bool { return s.state == apitypes.StatusCritical })
	if code > 1 || critical != (code == 1) {
		wrong = append(wrong, fmt.Sprintf("the command's exit code is %d: %s", code, errs))
	}

	advance()
	compare("the overview", shownOn(p.page("/")), withoutNotes)
	advance()
	list := p.page("/findings")
	compare("the page of findings", shownOn(list), all)

	var onPages []shown
	for _, link := range p.objectPages(list) {
		advance()
		got := shownOn(p.page("/"+link.Path, "name", link.Query().Get("name"), "stream", link.Query().Get("stream")))
		compare(link.String(), got, only(all, func(s shown) bool { return belongsOn(link, s) }))
		onPages = append(onPages, got...)
	}
	compare("the set of objects' pages", onPages, all)
	return wrong
}

// objectPages returns the links to the pattern's objects, from the page of findings and from the console's lists.
func (p pattern) objectPages(findings string) (links []*url.URL) {
	pages, seen := findings, map[string]bool{}
	if p.owns("") {
		links = append(links, &url.URL{Path: "cluster"})
	}
	for _, list := range texts("/queues", "/topics", "/streams", "/groups", "/exchanges", "/connectors", "/sql-queries") {
		pages += p.page(list)
	}
	for _, m := range objectLink.FindAllStringSubmatch(pages, -1) {
		link, err := url.Parse(m[1])
		p.must(err)
		if !seen[m[1]] && p.owns(nameOn(link)) {
			seen[m[1]], links = true, append(links, link)
		}
	}
	if links == nil {
		p.t.Fatal("the console lists no object of the pattern")
	}
	return links
}

// nameOn returns the name of a page's object. The default exchange has only the list of exchanges.
func nameOn(link *url.URL) string {
	if link.Path == "exchanges" {
		return "amq.default"
	}
	return link.Query().Get("name")
}

// belongsOn reports whether a page is that of a finding's object. A log has a page as a queue, a topic and a stream.
func belongsOn(link *url.URL, s shown) bool {
	same := strings.NewReplacer("topic", "queue", "stream", "queue", "sql-query", "query", "exchanges", "exchange").Replace
	kind, name, _ := strings.Cut(s.object, "/")
	return same(kind) == same(link.Path) && name == nameOn(link)
}
