// Continues a search part by part, until it ends or has found a page of matches. Without scripts,
// the user follows the same link.
import { $, $$, count, make } from "./console.js";

const pageRows = 100;
let running; // the table body that is being filled; a new filter replaces it
async function search() {
  const body = $("#records tbody");
  if (!body || body === running) return;
  running = body;
  for (let link; (link = $("#records [data-continue]")) && body.rows.length < pageRows; ) {
    const stopped = new AbortController();
    const stop = make("button", { type: "button", textContent: "Stop", onclick: () => stopped.abort() });
    link.replaceWith(stop);
    try {
      const answer = await fetch(link.href, { signal: stopped.signal, headers: { Accept: "application/json" } });
      const text = await answer.text();
      if (!body.isConnected) return;
      if (answer.redirected) return location.assign(answer.url); // the login has ended
      if (!answer.ok) throw new Error(text.trim());
      append(body, new DOMParser().parseFromString(text, "text/html"));
    } catch (e) {
      stop.replaceWith(e.name === "AbortError" ? "Stopped. " : `The search has failed: ${e.message}. `, link);
      link.onclick = (click) => { click.preventDefault(); link.previousSibling.remove(); running = null; search(); };
      return;
    }
  }
}

function append(body, part) {
  body.append(...$$("#records tbody tr", part));
  $("#records .more").replaceWith($("#records .more", part));
  $("#records .matches").textContent = body.rows.length ? `${count(body.rows.length, "message")}.` : "No match.";
  const unsearched = $("#records .unsearched"), items = $$(".unsearched li", part);
  if (!items.length) return;
  $("ul", unsearched).append(...items);
  unsearched.hidden = false;
}
document.addEventListener("swapped", search);
search();
