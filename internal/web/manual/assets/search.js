// The search page. index.js defines `index`, with the weights that index.go has computed.
// The functions up to `search` are those of terms.go and index.go; a test in a browser compares their hits.
"use strict";

const shownHits = 20, excerptLength = 240;

const words = (text) => text.toLowerCase().match(/[a-z0-9]+/g) ?? [];

function stem(word) {
  for (const { suffix, replace, keep } of index.suffixRules) {
    if (word.endsWith(suffix) && word.length - suffix.length >= keep) word = word.slice(0, -suffix.length) + replace;
  }
  return word;
}

function phrases(text) {
  const stems = words(text).filter((word) => !index.stopWords.includes(word)).map(stem);
  return [...stems, ...stems.slice(1).map((second, i) => `${stems[i]} ${second}`)];
}

function queryTerms(query) {
  const terms = phrases(query), alone = terms.length <= 1;
  for (const parts of query.split(/\s+/).map(words)) {
    if (parts.length > 1 || alone) terms.push("=" + parts.join("-"));
    if (parts.length > 1 && parts[0] === index.program) terms.push("=" + parts.slice(1).join("-"));
  }
  return new Set(terms);
}

function search(terms) {
  const scores = new Map(), matches = new Map();
  for (const term of terms) {
    if (!Object.hasOwn(index.postings, term)) continue;
    for (const [section, weight] of index.postings[term]) {
      scores.set(section, (scores.get(section) ?? 0) + weight);
      if (!term.includes(" ")) matches.set(section, (matches.get(section) ?? 0) + 1);
    }
  }
  for (const [section, n] of matches) scores.set(section, scores.get(section) * (n + 1));
  return [...scores.keys()].sort((a, b) => scores.get(b) - scores.get(a) || a - b).map((section) => index.sections[section]);
}

const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

// excerpt returns a paragraph with the part of a section that has the most terms, which it marks.
function excerpt(section, terms) {
  let best = "", most = -1;
  for (const block of section.blocks ?? []) {
    const matches = new Set(phrases(block).filter((term) => terms.has(term))).size;
    if (matches > most) [best, most] = [block, matches];
  }
  const pieces = best.split(/([A-Za-z0-9]+)/), isMatch = (piece) => terms.has(phrases(piece)[0]);
  const start = best.length > excerptLength ? Math.max(0, pieces.findIndex(isMatch) - 12) : 0;
  const paragraph = element("p", { textContent: start > 0 ? "… " : "" });
  for (const piece of pieces.slice(start)) {
    if (paragraph.textContent.length > excerptLength) {
      paragraph.append(" …");
      break;
    }
    paragraph.append(isMatch(piece) ? element("mark", { textContent: piece }) : piece);
  }
  return paragraph;
}

function show(query) {
  const terms = queryTerms(query), hits = search(terms).slice(0, shownHits);
  document.querySelector(".hits").replaceChildren(...hits.map((section) => {
    const item = element("li");
    item.append(element("a", { href: section.href, textContent: section.title }), excerpt(section, terms));
    return item;
  }));
  let status = "Type a question, or the name of a setting, command, metric or finding.";
  if (query.trim()) status = hits.length ? `The best sections for “${query}”:` : `No section matches “${query}”.`;
  document.querySelector('[role="status"]').textContent = status;
}

const field = document.querySelector(".search input");
field.value = new URLSearchParams(location.search).get("q") ?? "";
field.oninput = () => {
  show(field.value);
  history.replaceState(null, "", "?" + new URLSearchParams({ q: field.value }));
};
show(field.value);
if (!field.value) field.focus();
