// The SQL editor: runs its statements, and shows their results as the server sends them.
import { $, $$, here, make, swap } from "./console.js";

const form = $("#editor"), text = form.elements.sql, results = $("#results"), stop = $("#stop");
// Longer statements stay out of the URL, because proxies refuse long ones.
const maxLinked = 4000;
// So do those that may hold a secret, because browsers and proxies keep URLs. This covers all that syntax.HasSecrets finds.
const secret = /\bconnector\b|\bdefine\b[^]*(pass|pwd|secret|token|key|credential)/i;
let running;

// Each event holds HTML that the server has rendered and escaped.
const handlers = {
  result(html) {
    results.insertAdjacentHTML("beforeend", html);
    const mistake = $("mark", results.lastElementChild);
    if (mistake) text.setSelectionRange(Number(mistake.dataset.start), Number(mistake.dataset.end));
    if (mistake) text.focus({ preventScroll: true });
    $("[role=alert]", results.lastElementChild)?.scrollIntoView({ block: "nearest" });
  },
  rows(html) {
    const result = results.lastElementChild, body = $("tbody", result), fresh = make("tbody", { innerHTML: html });
    if (!result.dataset.keep) return body.append(...fresh.rows);
    body.prepend(...[...fresh.rows].reverse());
    while (body.rows.length > Number(result.dataset.keep)) body.lastElementChild.remove();
  },
  status(html) { $(".outcome", results.lastElementChild).innerHTML = html; },
};

// receive passes server-sent events to their handlers. EventSource cannot, since it only sends GET.
async function receive(body, signal) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let pending = ""; ;) {
    const { value, done } = await reader.read();
    signal.throwIfAborted();
    if (done) throw new Error("The server has closed the connection. The last statement may have taken effect.");
    const events = (pending + value).split("\n\n");
    pending = events.pop();
    for (const event of events) {
      const [first, ...data] = event.split("\n"), name = first.slice("event: ".length);
      if (name === "done") return;
      handlers[name](data.map((line) => line.slice("data: ".length)).join("\n"));
    }
    await new Promise((resume) => setTimeout(resume)); // lets the page draw, however fast rows come
  }
}

async function run() {
  running?.abort();
  const mine = running = new AbortController(), fields = new URLSearchParams(new FormData(form));
  history.replaceState(null, "", here({ sql: encodeURIComponent(text.value).length > maxLinked || secret.test(text.value) ? "" : text.value, from: fields.get("from") }));
  results.replaceChildren();
  stop.hidden = false;
  try {
    const answer = await fetch("sql", { method: "POST", body: fields, headers: { Accept: "text/event-stream" }, signal: mine.signal });
    if (answer.redirected) return location.assign(answer.url); // the login has ended
    if (!answer.ok) throw new Error((await answer.text()).trim());
    await receive(answer.body, mine.signal);
  } catch (e) {
    if (running !== mine) return;
    $$(".outcome", results).filter((p) => p.textContent.endsWith("…")).forEach((p) => { p.textContent = "0 rows."; });
    results.append(mine.signal.aborted ? make("p", { className: "soft", textContent: "Stopped." }) : make("p", { className: "said", role: "alert", textContent: e.message }));
  }
  if (running !== mine) return;
  running = null;
  stop.hidden = true;
  const page = await fetch(here({ sql: "" })).catch(() => null); // the statements may have changed the streams and tables
  if (page?.ok) swap(await page.text(), ["relations"]);
}

form.onsubmit = (e) => { e.preventDefault(); run(); };
stop.onclick = () => running?.abort();
form.onkeydown = (e) => {
  if (e.key === "Enter" && (e.ctrlKey || e.metaKey)) { e.preventDefault(); form.requestSubmit(); }
  if (e.key === "Escape") running?.abort();
};
