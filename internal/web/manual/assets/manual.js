// Shared by all pages of the manual: the theme, the key "/", and buttons that copy code.
// It is no module, because browsers load none from a local folder.
"use strict";

// The theme is the console's. This part runs before the page is drawn, so that it does not flash.
const html = document.documentElement;
const savedTheme = document.cookie.match(/(?:^|; )theme=(dark|light)/);
if (savedTheme) html.dataset.theme = savedTheme[1];

function switchTheme() {
  const chosen = html.dataset.theme, dark = chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  html.dataset.theme = dark ? "light" : "dark";
  const consolePath = new URL(html.dataset.root + "..", location.href).pathname.replace(/(.)\/$/, "$1");
  document.cookie = `theme=${html.dataset.theme}; path=${consolePath}; max-age=31536000; samesite=lax`;
}

// copy reports whether the text is on the clipboard. Otherwise it stays selected.
async function copy(code) {
  try {
    await navigator.clipboard.writeText(code.textContent);
    return true;
  } catch {
    // A page from another machine has no navigator.clipboard without TLS.
    getSelection().selectAllChildren(code);
    return document.execCommand("copy");
  }
}

function addCopyButton(code) {
  const example = Object.assign(document.createElement("div"), { className: "example" });
  const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Copy" });
  button.onclick = async () => {
    button.textContent = await copy(code) ? "Copied" : "Selected";
    setTimeout(() => { button.textContent = "Copy"; }, 2000);
  };
  code.replaceWith(example);
  example.append(code, button);
}

addEventListener("DOMContentLoaded", () => {
  document.querySelector(".theme").onclick = switchTheme;
  document.querySelectorAll("article pre").forEach(addCopyButton);
  const menu = document.querySelector(".side"), current = menu.querySelector("[aria-current]");
  if (current) menu.scrollTop = current.offsetTop - menu.clientHeight / 2;
});

addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.matches("input")) return;
  event.preventDefault();
  document.querySelector(".search input").select();
});
