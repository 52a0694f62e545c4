// Find the poison message, see why it was dead-lettered, edit it, and redrive it or all with the same cause.
import { $, $$, make, count, here } from "./console.js";
import { browse, leaves } from "./records.js";

const deed = $(".deed");
$("#causes")?.addEventListener("change", (e) => location.assign(here({ cause: e.target.value, at: "", find: "" })));

let change = null; // [[path, old, new]]
const area = () => $("#one textarea"), every = () => $("#every");
const picked = () => $$("[data-picks] input:checked").map((box) => box.value);
const all = () => (deed.dataset.find ? `all that match “${deed.dataset.find}”` : `all ${count(+deed.dataset.count)}`);
const total = () => picked().length || (deed.dataset.find ? +deed.dataset.hits : +deed.dataset.count);

function label() {
  const some = picked().length, text = some ? count(some) : all();
  $("p", deed).textContent = some ? `${count(some, "message")} selected` : `${count(+deed.dataset.count, "message")} with this reason`;
  $(".many-back").textContent = `Redrive ${text}${change && every()?.checked ? ", edited" : ""}…`;
  $(".remove").textContent = `Delete ${text}…`;
  $$("button", deed).forEach((b) => { b.hidden = false; });
  const single = $(".single"), edit = $(".edit");
  if (!single) return;
  single.textContent = change ? "Redrive edited…" : "Redrive…";
  edit.textContent = area()?.hidden === false ? "Undo the edit" : "Edit";
}

// An edit is a list of changed values. The same change can be applied to all messages with the same cause.
function edit(on) {
  const raw = area(), shown = $("#one .payload");
  raw.hidden = !on;
  shown.hidden = on;
  change = null;
  $(".edits").hidden = true;
  if (on) { raw.value = $("#one .payload").textContent; raw.focus(); }
  label();
}

function edited() {
  const note = $(".change"), raw = area(), box = every().parentNode;
  $(".edits").hidden = false;
  change = null;
  box.hidden = true;
  if (/^\s*[[{]/.test(raw.dataset.raw)) {
    try { JSON.parse(raw.value); } catch (e) { note.textContent = `Not JSON yet: ${e.message}`; return label(); }
    const old = leaves(raw.dataset.raw), now = leaves(raw.value);
    change = [...new Set([...old.keys(), ...now.keys()])].filter((p) => old.get(p) !== now.get(p)).map((p) => [JSON.parse(p), old.get(p), now.get(p)]);
    note.replaceChildren(...(change.length ? change.flatMap(([path, was, is]) => [`${path.join(".")}: `, make("del", { textContent: was ?? "nothing" }), " → ", make("ins", { textContent: is ?? "nothing" }), "  "]) : ["Nothing changed yet"]));
    if (!change.length) change = null;
    box.hidden = !change || change.some(([, was, is]) => was === undefined || is === undefined);
    box.lastElementChild.textContent = `Make this change in ${picked().length ? `the ${count(picked().length)} selected` : all()}`;
  } else {
    change = raw.value === raw.dataset.raw ? null : [];
    note.textContent = change ? "Changed" : "Nothing changed yet";
  }
  label();
}

// The confirmation dialog says how many messages are affected.
function ask(one) {
  const box = $("#redrive"), form = $("form", box), some = one ? [one] : picked(), n = one ? 1 : total(), same = one ? change : change && every()?.checked && change;
  const what = one || some.length ? count(n, "message") : deed.dataset.find ? all() : count(n, "message");
  form.offsets.value = some.join(",");
  form.total.value = n;
  const exact = same && same.length && same.every(([, was, is]) => was !== undefined && is !== undefined); // the rest stays as it was written
  form.edited.value = one && change && !exact ? "yes" : "";
  form.value.value = one && change && !exact ? area().value : "";
  form.changes.value = exact ? JSON.stringify(same.map(([path, , to]) => ({ path, to }))) : "";
  const tell = () => {
    const to = form.to.value, readers = +deed.dataset.readers, rate = +form.rate.value;
    $("ul", box).replaceChildren(...[
      `They go to the end of ${to || "the target queue"}${to === deed.dataset.queue ? (readers ? `, which has ${count(readers, "consumer")}` : ", which has no consumers") : ""}.${rate ? ` It takes about ${Math.max(1, Math.ceil(n / rate))} s.` : ""}`,
      same ? `Changed in ${one ? "it" : "each of them"}: ${$(".change").textContent.trim()}.` : "Unedited messages will be dead-lettered again unless the cause is fixed.",
      "A dead letter is removed only after it is stored in the target queue.",
    ].map((text) => make("li", { textContent: n === 1 ? text.replace(/^They go/, "It goes") : text })));
  };
  $("h2", box).textContent = `Redrive ${what}${form.to.value ? ` to ${form.to.value}` : ""}?`;
  $(".primary", box).textContent = n === 1 ? "Redrive" : deed.dataset.find && !some.length ? "Redrive all" : `Redrive ${count(n)}`;
  $(".first", box).hidden = n === 1;
  form.oninput = tell;
  tell();
  box.showModal();
  (form.to.value ? $(".primary", box) : form.to).focus();
}

// Destinations are suggested as the user types.
const places = $("#places"), to = $("#redrive [name=to]");
to?.addEventListener("input", async () => {
  const vhost = new URLSearchParams(location.search).get("vhost") ?? "";
  const answer = await fetch(`find?${new URLSearchParams({ find: to.value, vhost, places: "yes" })}`, { headers: { Accept: "application/json" } });
  if (answer.ok) places.replaceChildren(...(await answer.json()).map(({ name }) => make("option", { value: name })));
});

document.addEventListener("click", (e) => {
  if (e.target.closest(".many-back")) ask();
  if (e.target.closest(".single")) ask($("#one .edit").dataset.offset);
  if (e.target.closest(".edit")) edit(area().hidden);
  if (e.target.closest(".remove")) {
    const box = $("#remove"), form = $("form", box), some = picked(), what = some.length || !deed.dataset.find ? count(total(), "message") : all();
    form.offsets.value = some.join(",");
    form.total.value = total();
    $("h2", box).textContent = `Delete ${what} for good?`;
    $("ul", box).replaceChildren(make("li", { textContent: "This cannot be undone." }), make("li", {}, "To keep a copy, ", make("a", { href: `messages?${new URLSearchParams({ name: deed.dataset.name, vhost: form.vhost.value })}`, textContent: "download them first" }), " as JSON lines."));
    $(".primary", box).textContent = some.length || !deed.dataset.find ? `Delete ${count(total())}` : "Delete them";
    box.showModal();
  }
});
document.addEventListener("input", (e) => { if (e.target === area()) edited(); });
document.addEventListener("change", (e) => { if (e.target.closest("[data-picks], .edits")) label(); });

// The lists change when a job ends.
let busy = !!$("#jobs form");
document.addEventListener("swapped", () => {
  const now = !!$("#jobs form");
  if (busy && !now && !$("dialog[open]") && area()?.hidden !== false) location.reload();
  busy = now;
});
if (deed) {
  browse(() => { change = null; label(); });
  label();
}
