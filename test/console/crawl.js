// Runs in a page for TestEveryPageAndForm.
({
  // faults lists what is wrong with the page at the window's present width.
  faults() {
    const found = [];
    for (const e of [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")]) {
      const needed = e.entryType === "navigation" || e.name.includes("/assets/");
      if (e.responseStatus >= (needed ? 400 : 500)) found.push(`status ${e.responseStatus} for ${e.name}`);
    }
    const width = document.documentElement.clientWidth, over = document.documentElement.scrollWidth - width;
    if (over > 0) {
      const widest = [...document.querySelectorAll("body *")].findLast((x) => x.getBoundingClientRect().left + x.scrollWidth > width && x.checkVisibility() && !x.closest(".name, td"));
      found.push(`${over} px too wide at ${innerWidth} px, perhaps by ${widest?.outerHTML.slice(0, 120)}`);
    }
    for (const name of document.querySelectorAll(".list td:first-child .name")) {
      const cell = name.closest("td"), wraps = name.clientHeight > 30;
      if (name.scrollWidth > name.clientWidth || cell.scrollWidth > cell.clientWidth) found.push(`a name is cut at ${innerWidth} px`);
      if (innerWidth >= 1360 && wraps && name.clientWidth < 200) found.push(`a name has only ${name.clientWidth} px`);
    }
    const axes = [...document.querySelectorAll("figure.chart > svg")].map((svg) => [...svg.querySelectorAll('text[text-anchor="middle"]')].map((t) => t.textContent).join());
    if (new Set(axes).size > 1) found.push(`the charts have different time axes: ${axes.join(" and ")}`);
    if (document.querySelector("img[onerror]")) found.push("a name was taken for HTML");
    return [...new Set(found)];
  },

  // links lists the URLs of the page's links and of its forms that only read. The manual has its own test.
  links() {
    const forms = [...document.forms].filter((f) => f.method === "get").map((f) => {
      const to = new URL(f.getAttribute("action") ?? "", location.href);
      for (const [name, value] of this.fill(f)) to.searchParams.set(name, value);
      return to.href;
    });
    const anchors = [...document.querySelectorAll("a[href]")].map((a) => new URL(a.getAttribute("href"), location.href).href);
    return [...anchors, ...forms].filter((url) => url.startsWith(location.origin) && !url.startsWith(location.origin + "/manual/")).map((url) => url.split("#")[0]);
  },

  // dialogs lists the ids of the dialogs that the page's buttons open.
  dialogs() {
    return [...document.querySelectorAll("[data-ask]")].map((button) => button.dataset.ask);
  },

  // forms opens each dialog by its buttons, and returns what each form would post.
  forms() {
    const all = [];
    const add = (form) => {
      if (form.method !== "post") return;
      const buttons = [...form.elements].filter((x) => x.type === "submit");
      for (const button of buttons.length ? buttons : [null]) {
        const url = new URL(button?.getAttribute("formaction") ?? form.getAttribute("action") ?? "", location.href).href;
        all.push({ url, body: new URLSearchParams(this.fill(form, button)).toString(), harmful: Boolean(button?.matches(".harm")) });
      }
    };
    for (const button of document.querySelectorAll("[data-ask]")) {
      button.click();
      const dialog = document.getElementById(button.dataset.ask);
      dialog.querySelectorAll("form").forEach(add);
      dialog.close();
    }
    [...document.forms].filter((f) => !f.closest("dialog") || !document.querySelector(`[data-ask="${f.closest("dialog").id}"]`)).forEach(add);
    return all;
  },

  // fill gives each required field a value that is likely to be valid, and returns the form's data.
  fill(form, button) {
    for (const x of form.elements) {
      if (x.name === "listen") x.value = "127.0.0.1:0"; // never a guessed address
      if (x.name === "from" && form.getAttribute("action")?.endsWith("new-mirror")) x.value = location.host; // which the server refuses to call
      if (x.selectedOptions?.[0]?.text.startsWith("choose")) x.selectedIndex = 1;
      if (!x.required || x.value) continue;
      x.value = (x.type === "number" ? x.min : x.placeholder) || "9";
    }
    return [...new FormData(form, button)].filter(([, value]) => typeof value === "string");
  },
})
