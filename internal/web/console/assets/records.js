// A list of records beside the selected one. JSON is compared without parsing its numbers, so that
// 9007199254740993 stays exact.
import { $, $$, visit } from "./console.js";
const tokens = (text) => text.match(/"(?:\\.|[^"\\])*"|[-\w.+]+|[{}[\],:]/g) ?? [];

// leaves lists every value with its path, as written. Paths are JSON lists.
export function leaves(text) {
  const found = new Map(), path = [], list = tokens(text);
  list.forEach((t, i) => {
    if (t === "{") path.push("");
    else if (t === "[") path.push(0);
    else if (t === "}" || t === "]") path.pop();
    else if (t === ",") { if (typeof path.at(-1) === "number") path[path.length - 1]++; }
    else if (list[i + 1] === ":") path[path.length - 1] = JSON.parse(t);
    else if (t !== ":") found.set(JSON.stringify(path.map(String)), t);
  });
  return found;
}

// browse opens the record of a row beside the list, or over it on phones, and puts it in the URL.
export function browse(shown = () => {}) {
  const split = $(".split");
  if (!split) return;
  split.addEventListener("click", async (e) => {
    if (e.target.closest(".back")) return split.classList.remove("open");
    const link = e.target.closest("tbody a.row");
    if (!link || e.ctrlKey || e.metaKey || e.shiftKey) return;
    e.preventDefault();
    $$("[aria-selected]", split).forEach((r) => r.removeAttribute("aria-selected"));
    link.closest("tr").setAttribute("aria-selected", "true");
    await visit(link.href, ["one"]);
    split.classList.add("open");
    $("#one").scrollTop = 0;
    shown();
  });
  addEventListener("keydown", (e) => e.key === "Escape" && !$("dialog[open]") && split.classList.remove("open"));
  shown();
}
