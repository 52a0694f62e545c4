// Shared by all pages: live updates, search, theme, shortcuts, dialogs. Pages can be read
// without it.
import { charts } from "./chart.js";
export const $ = (query, root = document) => root.querySelector(query);
export const $$ = (query, root = document) => [...root.querySelectorAll(query)];
export const count = (n, word) => n.toLocaleString("en-US") + (word ? ` ${word}${n === 1 ? "" : "s"}` : "");
export const make = (name, props = {}, ...kids) => { const node = Object.assign(document.createElement(name), props); node.append(...kids); return node; };

// Parts of the page that the server sends again are marked data-live. Their last HTML is kept
// as text, since drawing changes the page.
const sent = new Map($$("[data-live]").map((node) => [node.id, node.innerHTML]));
charts();
$(".side [aria-current]")?.scrollIntoView({ block: "nearest", inline: "nearest" }); // on a phone, the navigation scrolls sideways

// swap replaces the live parts of the page, or the named ones, with those of a newer rendering.
export function swap(html, ids) {
  const next = new DOMParser().parseFromString(html, "text/html");
  if (!ids && $("main .empty") && !$("main .empty", next) && !$("dialog[open]")) return location.reload(); // the page is no longer empty
  for (const node of ids ? ids.map((id) => next.getElementById(id)) : $$("[data-live]", next)) {
    const old = node && document.getElementById(node.id);
    if (!old || sent.get(node.id) === node.innerHTML || (!ids && $("svg:hover, :focus:not(a)", old))) continue;
    sent.set(node.id, node.innerHTML);
    const focused = old.contains(document.activeElement) && document.activeElement.getAttribute("href");
    old.hidden = node.hidden;
    old.replaceChildren(...node.childNodes);
    charts(old);
    if (focused) $$("a", old).find((a) => a.getAttribute("href") === focused)?.focus();
  }
  document.dispatchEvent(new Event("swapped"));
}

// visit shows another state of this page without leaving it.
let visiting;
export async function visit(href, ids, push) {
  visiting?.abort();
  visiting = new AbortController();
  try {
    const answer = await fetch(href, { signal: visiting.signal });
    if (answer.redirected) return location.assign(answer.url); // the login has ended
    swap(await answer.text(), ids);
    history[push ? "pushState" : "replaceState"](null, "", href);
    listen();
  } catch (e) {
    if (e.name !== "AbortError") location.assign(href);
  }
}
addEventListener("popstate", () => location.reload());

// Live: the server sends the page whenever it has changed. A switch pauses the updates for
// reading; a hidden page requests none.
const pause = $(".pause"), clock = $("#clock");
let source, live = true;
const wanted = [];
export const on = (event, then) => { wanted.push([event, then]); source?.addEventListener(event, then); };
export function listen() {
  source?.close();
  source = null;
  if (!live || document.hidden || !clock || document.body.dataset.still !== undefined) return;
  source = new EventSource(location.href);
  source.addEventListener("page", (e) => swap(e.data));
  for (const [event, then] of wanted) source.addEventListener(event, then);
  source.onerror = () => { if (source?.readyState === EventSource.CLOSED) pause.hidden = true; };
  source.onopen = () => { pause.hidden = false; };
}
if (pause) {
  pause.onclick = () => { live = !live; pause.textContent = live ? "Pause" : "Resume"; clock.classList.toggle("paused", !live); listen(); };
  document.addEventListener("visibilitychange", listen);
  addEventListener("pagehide", () => source?.close());
  listen();
}

// Theme: the system's, until the user chooses one. The server reads the cookie, so pages do not flash.
$(".theme").onclick = () => {
  const chosen = document.documentElement.dataset.theme, dark = chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  document.documentElement.dataset.theme = dark ? "light" : "dark";
  document.cookie = `theme=${dark ? "light" : "dark"}; max-age=31536000; samesite=lax`;
};
$$(".vhost select").forEach((s) => { s.onchange = () => s.form.submit(); });

export function name(text) { return make("span", { className: "name", textContent: text }); }

// Palette: "/" or Ctrl-K finds every topic, queue, group and page.
const input = make("input", { type: "text", placeholder: "Find a topic, queue, group or page", role: "combobox", autocomplete: "off", spellcheck: false });
input.setAttribute("aria-controls", "found");
input.setAttribute("aria-label", input.placeholder);
const found = make("ul", { id: "found", role: "listbox" });
const palette = make("dialog", { className: "palette" }, input, found, make("p", { textContent: "↑ ↓ choose, ↵ opens, Esc closes. In lists: j and k move, o opens." }));
document.body.append(palette);
let chosen = 0, asked = 0, finding;
async function find() {
  const mine = ++asked, vhost = new URLSearchParams(location.search).get("vhost") ?? "";
  const answer = await fetch(`find?${new URLSearchParams({ find: input.value, vhost })}`, { headers: { Accept: "application/json" } });
  if (mine !== asked || !answer.ok) return;
  const hits = await answer.json();
  if (mine !== asked) return;
  chosen = 0;
  found.replaceChildren(...hits.map(({ kind, name: title, href, note }) => make("li", { role: "option" }, make("a", { href, tabIndex: -1 }, make("span", { textContent: kind }), name(title), make("small", { textContent: note ?? "" })))));
  if (!hits.length) found.append(make("li", { className: "soft", textContent: `Nothing is called “${input.value}”. A part of the name is enough.` }));
  choose(0);
}
function choose(by) {
  const items = $$("li[role]", found);
  chosen = (chosen + by + items.length) % (items.length || 1);
  items.forEach((li, i) => li.setAttribute("aria-selected", i === chosen));
  items[chosen]?.scrollIntoView({ block: "nearest" });
}
function openPalette() {
  palette.showModal();
  input.select();
  finding = find();
}
input.oninput = () => { finding = find(); };
input.onkeydown = (e) => {
  const by = { ArrowDown: 1, ArrowUp: -1 }[e.key];
  if (by) { e.preventDefault(); choose(by); }
  if (e.key === "Enter") finding.then(() => $$("li a", found)[chosen]?.click()); // the list may still be that of an earlier text
};
palette.onclick = (e) => { if (e.target === palette) palette.close(); }; // a handler that returns false would cancel the links
$$(".find").forEach((b) => { b.onclick = openPalette; });

addEventListener("keydown", (e) => {
  if (!$(".find")) return;
  if ((e.key === "k" && (e.ctrlKey || e.metaKey)) || (e.key === "/" && !e.target.matches("input, textarea, select"))) { e.preventDefault(); return openPalette(); }
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches("input:not([type=radio], [type=checkbox]), textarea, select, dialog *")) return;
  const rows = $$(".list a.row").filter((a) => a.offsetParent), at = rows.indexOf(document.activeElement);
  if (e.key === "j") rows[Math.min(at + 1, rows.length - 1)]?.focus();
  if (e.key === "k") rows[Math.max(at - 1, 0)]?.focus();
  if (e.key === "o") document.activeElement.click();
});

// Dialogs: <button data-ask="id"> opens <dialog id>. The button's data-with (JSON) fills
// the form fields with matching names, and the elements marked data-f.
document.addEventListener("click", (e) => {
  const button = e.target.closest("[data-ask]"), close = e.target.closest("[data-close]");
  if (close) close.closest("dialog").close();
  if (!button) return;
  const box = document.getElementById(button.dataset.ask);
  for (const [key, value] of Object.entries(JSON.parse(button.dataset.with ?? "{}"))) {
    $$(`[name="${key}"], [data-from="${key}"]`, box).forEach((field) => { field.value = value; });
    $$(`[data-f="${key}"]`, box).forEach((node) => { node.textContent = value; });
  }
  box.showModal();
  $$("[data-load]", box).forEach(load);
});
// An element with data-load takes the content of #loaded on that page. After a failure it keeps its link to the page.
async function load(into) {
  const answer = await fetch(into.dataset.load).catch(() => null);
  const loaded = answer?.ok && new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("loaded");
  if (loaded) into.replaceChildren(...loaded.childNodes);
}
// Prevent a form from being submitted twice.
document.addEventListener("submit", (e) => {
  if (e.target.method !== "post") return;
  if (e.target.dataset.sent) e.preventDefault();
  e.target.dataset.sent = "yes";
  addEventListener("pageshow", () => { delete e.target.dataset.sent; }, { once: true });
  if (e.defaultPrevented || !e.target.closest("dialog")) return;
  e.preventDefault();
  post(e.target, e.submitter);
});
// post submits a dialog's form. If the server refuses it, the dialog keeps its input and shows why.
async function post(form, button) {
  $("[role=alert]", form)?.remove();
  try {
    const answer = await fetch(button?.getAttribute("formaction") ?? form.getAttribute("action"),
      { method: "POST", body: new URLSearchParams(new FormData(form, button)), headers: { Accept: "application/json" } });
    if (answer.redirected) return location.hash && answer.url === location.href.split("#")[0] ? location.reload() : location.assign(answer.url);
    const text = await answer.text();
    if (!answer.ok) throw new Error(text.trim());
    // The answer is a page without a URL of its own, such as a new secret.
    const next = new DOMParser().parseFromString(text, "text/html");
    document.body.dataset.still = "";
    listen();
    form.closest("dialog").close();
    document.title = next.title;
    $("main").replaceWith($("main", next));
  } catch (e) {
    const why = make("p", { className: "note", textContent: `${e.message.charAt(0).toUpperCase()}${e.message.slice(1).replace(/\.$/, "")}.` });
    why.setAttribute("role", "alert");
    const footer = $("footer", form);
    footer ? footer.before(why) : form.append(why);
    why.scrollIntoView({ block: "nearest" });
    delete form.dataset.sent;
  }
}

// Filters: the server filters as the user types, and the URL keeps the filter.
export const here = (changes) => {
  const to = new URLSearchParams(location.search);
  for (const gone of ["note", "skip", "cursor"]) to.delete(gone);
  for (const [key, value] of Object.entries(changes)) value ? to.set(key, value) : to.delete(key);
  return `${location.pathname}${to.size ? `?${to}` : ""}`;
};
$$("form[data-filter]").forEach((form) => {
  let timer;
  const ids = form.dataset.filter ? form.dataset.filter.split(" ") : ["rows"];
  const go = () => visit(here({ ...Object.fromEntries(new FormData(form)), at: "" }), ids);
  form.oninput = () => { clearTimeout(timer); timer = setTimeout(go, 180); };
  form.onsubmit = (e) => { e.preventDefault(); clearTimeout(timer); go(); };
});
// Sorting and paging keep the rest of the page.
document.addEventListener("click", (e) => {
  const link = e.target.closest(".list th a, .more a.button");
  if (!link || !link.closest("#rows") || e.ctrlKey || e.metaKey || e.shiftKey) return;
  e.preventDefault();
  visit(link.href, ["rows"], true);
});
// An action's result is shown only once.
if (new URLSearchParams(location.search).has("note")) {
  const to = new URLSearchParams(location.search);
  to.delete("note");
  history.replaceState(null, "", `${location.pathname}${to.size ? `?${to}` : ""}`);
}
