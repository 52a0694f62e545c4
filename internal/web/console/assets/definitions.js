// Reads the chosen file into the text box, which is what the form sends.
import { $ } from "./console.js";

const file = $("#file");
if (file) {
  file.closest("label").hidden = false;
  file.onchange = async () => { if (file.files[0]) file.form.definitions.value = await file.files[0].text(); };
}
