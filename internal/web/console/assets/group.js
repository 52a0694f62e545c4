// Moving a group: draws the skipped or repeated records, which the server computes, on the log.
import { $, $$, count } from "./console.js";
import { el } from "./chart.js";

const form = $("#move");
function show() {
  $$("[data-for]", form).forEach((field) => { field.hidden = field.dataset.for !== form.to.value; });
  const track = $(".track");
  if (!track) return;
  const { Start: start, End: end, From: from, Target: to, Topic: topic, Number: number } = JSON.parse(track.dataset.track);
  const width = track.clientWidth || 600, x = (o) => 1 + ((o - start) / Math.max(1, end - start)) * (width - 2), a = x(Math.max(from, start)), b = x(to);
  const side = (px) => (px > width / 2 ? { x: px - 6, "text-anchor": "end" } : { x: px + 6 });
  track.setAttribute("viewBox", `0 0 ${width} 74`);
  track.replaceChildren(
    el("rect", { x: 1, y: 22, width: width - 2, height: 14, class: "log" }),
    el("rect", { x: Math.min(a, b), y: 22, width: Math.max(2, Math.abs(b - a)), height: 14, class: b > a ? "skip-part" : "again" }),
    el("path", { d: `M${a} 6V36M${b} 22V52`, class: "pin" }),
    el("text", { y: 14, ...side(a) }, `stands at ${count(from)}`),
    el("text", { y: 50, ...side(b), class: "strong" }, `goes on at ${count(to)}`),
    el("text", { x: 0, y: 70 }, `oldest of ${topic}/${number}`), el("text", { x: width, y: 70, "text-anchor": "end" }, "newest"));
}
if (form) {
  form.addEventListener("input", show);
  addEventListener("resize", show);
  document.addEventListener("swapped", show);
  show();
}
