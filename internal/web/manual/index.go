package manual

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

// A term's weight in a section is BM25 for the text, plus a share for each title that has the term:
//
//	rarity * (count*(k1+1) / (count + k1*(1 - b + b*length/average)) + shares) * rank of the folder
//
// A search adds the weights, and multiplies the sum by one more than the number of words that match.
// The weights are integers, so a browser gets the same order.
const (
	bm25K1 = 1.2
	bm25B  = 0.6

	headingShare = 1.5
	titleShare   = 1.2
	// linkShare is for the words by which other pages link to the section.
	linkShare = 0.7
	// synonymShare scales a word's weight for its synonyms.
	synonymShare = 0.7
	// pairShare scales the weight of two neighbors, which are also counted one by one.
	pairShare = 0.5

	weightScale = 100
	// nameWeight puts the row that defines a name before all sections that mention it.
	nameWeight = 10000 * weightScale
)

// folderRanks lowers the pages that a reader should see after the guides. The others have rank 1.
var folderRanks = map[string]float64{"reference": 0.85, "releases": 0.5, home: 0.5}

// posting is a section's number and a term's weight there.
type posting [2]int

// index has the weight of each term in each section.
type index struct {
	sections []*section
	postings map[string][]posting
}

func (m *Manual) buildIndex() *index {
	x := &index{postings: map[string][]posting{}}
	var rows []*section
	linkTexts := map[*section]string{}
	for _, p := range m.pages {
		for _, s := range p.sections {
			if s.isRow() {
				rows = append(rows, s)
			} else {
				x.sections = append(x.sections, s)
			}
			for _, l := range s.links {
				linkTexts[m.find(l.target)] += " " + l.text
			}
		}
	}
	x.weighSections(linkTexts)
	for _, group := range synonyms {
		x.addSynonyms(stems(group))
	}
	for _, row := range rows {
		x.addRow(row)
	}
	return x
}

func (x *index) weighSections(linkTexts map[*section]string) {
	texts, total := make([][]string, len(x.sections)), 0
	for i, s := range x.sections {
		texts[i] = stems(s.title + " " + strings.Join(s.blocks, " "))
		total += len(texts[i])
	}
	average := float64(total+1) / float64(len(x.sections))
	relevances, sectionsWith := make([]map[string]float64, len(x.sections)), map[string]float64{}
	for i, s := range x.sections {
		relevances[i] = relevance(s, texts[i], average, linkTexts[s])
		for term := range relevances[i] {
			sectionsWith[term]++
		}
	}
	for i, s := range x.sections {
		folder, _, _ := strings.Cut(s.page.name, "/")
		for term, weight := range relevances[i] {
			weight *= math.Log(1 + (float64(len(x.sections))-sectionsWith[term]+0.5)/(sectionsWith[term]+0.5))
			weight *= cmp.Or(folderRanks[folder], 1)
			if isPair(term) {
				weight *= pairShare
			}
			x.postings[term] = append(x.postings[term], posting{i, int(math.Ceil(weight * weightScale))})
		}
	}
}

// relevance returns the formula's middle factor for each term of a section. text has the stems of its heading and blocks.
func relevance(s *section, text []string, averageLength float64, linkText string) map[string]float64 {
	terms := map[string]float64{}
	for _, term := range text {
		terms[term]++
	}
	for _, code := range s.code {
		for _, term := range pairs(stems(code)) {
			terms[term]++
		}
	}
	damping := bm25K1 * (1 - bm25B + bm25B*float64(len(text))/averageLength)
	for term, count := range terms {
		terms[term] = count * (bm25K1 + 1) / (count + damping)
	}
	addShare := func(share float64, title []string) {
		for _, term := range distinct(title) {
			terms[term] += share
		}
	}
	addShare(headingShare*brevity(s.title), phrases(s.title))
	addShare(titleShare*brevity(s.page.title), stems(s.page.title))
	addShare(linkShare, stems(linkText))
	return terms
}

// brevity is 1.5 for a title of one word, and falls towards 0.5: a word says more if the title has few others.
func brevity(title string) float64 { return 0.5 + 1/float64(max(1, len(stems(title)))) }

// addSynonyms lets each stem of a group also find the sections that have only the others.
func (x *index) addSynonyms(group []string) {
	shared := map[int]int{}
	for _, stem := range group {
		for _, p := range x.postings[stem] {
			shared[p[0]] = max(shared[p[0]], int(float64(p[1])*synonymShare))
		}
	}
	for _, stem := range group {
		weights := maps.Clone(shared)
		for _, p := range x.postings[stem] {
			weights[p[0]] = max(weights[p[0]], p[1])
		}
		x.postings[stem] = nil
		for _, section := range slices.Sorted(maps.Keys(weights)) {
			x.postings[stem] = append(x.postings[stem], posting{section, weights[section]})
		}
	}
}

// addRow makes a row the first hit for its names. A name that is a plain word, such as the command
// "backup", comes second instead, after the best section on that subject.
func (x *index) addRow(row *section) {
	for _, name := range distinct(slices.Clone(row.names)) {
		parts, weight := words(name), nameWeight
		if stem := stems(name); len(parts) == 1 && len(stem) == 1 {
			weight = 1
			for _, p := range x.postings[stem[0]] {
				weight = max(weight, p[1]-1)
			}
		}
		term := nameTerm(parts)
		x.postings[term] = append(x.postings[term], posting{len(x.sections), weight})
	}
	x.sections = append(x.sections, row)
}

// search returns the sections that have any of a query's terms, the best first.
func (x *index) search(query string) (hits []*section) {
	scores, matches := map[int]int{}, map[int]int{}
	for _, term := range queryTerms(query) {
		for _, p := range x.postings[term] {
			scores[p[0]] += p[1]
			if !isPair(term) {
				matches[p[0]]++
			}
		}
	}
	for i, n := range matches {
		scores[i] *= n + 1
	}
	for _, i := range slices.SortedFunc(maps.Keys(scores), func(a, b int) int { return cmp.Or(scores[b]-scores[a], a-b) }) {
		hits = append(hits, x.sections[i])
	}
	return hits
}
