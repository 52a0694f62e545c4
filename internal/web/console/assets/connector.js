// A connector's form: posts it without leaving the page, so that the URL, the scroll position and
// the open groups stay. The form also works without this script.
import { $, $$, make } from "./console.js";

const main = $("main");

function tell(text, className) { $("#outcome").replaceChildren(make("p", { className, role: "status", textContent: text })); }

// show replaces the page's content with that of the server's answer.
function show(next) {
  const known = $$("details", main).map((group) => group.id), open = $$("details[open]", main).map((group) => group.id);
  $$("details", next).forEach((group) => { group.open ||= open.includes(group.id) || (known.length > 0 && !known.includes(group.id)); });
  main.replaceChildren(...next.childNodes);
}

main.addEventListener("submit", async (e) => {
  e.preventDefault();
  const form = e.target, focused = document.activeElement.id, body = new URLSearchParams(new FormData(form, e.submitter));
  const action = e.submitter?.getAttribute("formaction") ?? form.getAttribute("action");
  if (form.inert) return;
  form.inert = true; // the answer would replace what is typed meanwhile
  if (action !== "connector-form") tell("Connecting…", "soft");
  try {
    const answer = await fetch(action, { method: "POST", body });
    const text = await answer.text(), next = $("main", new DOMParser().parseFromString(text, "text/html"));
    if (next && $(".login", next)) throw new Error("Your login has ended. Log in again in another tab, then retry here.");
    if (answer.redirected) return location.assign(answer.url);
    if (!next || !$("#connector", next)) throw new Error(next ? $(".verdict p", next).textContent : text);
    show(next);
    const invalid = $("[aria-invalid]", main);
    (invalid ?? document.getElementById(focused))?.focus({ preventScroll: true });
    invalid?.scrollIntoView({ block: "center" });
  } catch (error) {
    tell(error.message, "said");
    form.inert = false;
  }
});
main.addEventListener("change", (e) => { if (e.target.matches("[data-reshapes]")) e.target.form.requestSubmit(); });
addEventListener("pageshow", () => { $("#connector").inert = false; }); // the browser may restore a page that has been sent
