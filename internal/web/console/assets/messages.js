// Browse a topic or a queue; follow it live.
import { $, $$, here, listen, on } from "./console.js";
import { browse } from "./records.js";

const form = $("#where"), tail = $(".tail"), at = $(".at");
const label = () => {
  at.hidden = !["time", "offset"].includes(form.from.value);
  $("input", at).placeholder = form.from.value === "time" ? "14:30 or 2026-12-22 14:30, UTC" : "12345";
  const to = new URLSearchParams(new FormData(form));
  $(".download").href = `download?${to}`;
};
form.addEventListener("input", label);
label();

tail.hidden = false;
tail.onclick = () => {
  const now = tail.getAttribute("aria-pressed") !== "true";
  tail.setAttribute("aria-pressed", now);
  tail.textContent = now ? "Stop following" : "Follow live";
  history.replaceState(null, "", here({ follow: now ? "yes" : "", next: "" }));
  listen();
};
on("newest", (e) => { $("#records tbody").innerHTML = e.data; $("#records .more").textContent = "New messages appear at the top."; }); // rendered by the server, which has escaped it
// New records come in on top; the chosen one stays chosen, and 200 are kept.
on("rows", (e) => {
  const body = $("#records tbody"), fresh = document.createElement("tbody");
  fresh.innerHTML = e.data;
  for (const row of $$("tr", fresh)) {
    row.className = "fresh";
    body.prepend(row);
  }
  while (body.rows.length > 200) body.rows[200].remove();
});
browse(() => {
  const copy = $("#one .copy");
  if (!copy || !navigator.clipboard) return;
  copy.hidden = false;
  copy.onclick = async () => { await navigator.clipboard.writeText($("#one .raw").value); copy.textContent = "Copied"; };
});
