// What happened last night: the report on files that were dropped, chosen or pasted, as a part of the page's text.
import { copy } from "./copy.js";

const element = id => document.getElementById(id);
const section = element("report");
const href = new URL("report.css", import.meta.url).href;
document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href }));

const BAR = `<p><button id="copy">Copy answer and link</button> <label><input id="named" type="checkbox"> with my names and
addresses</label></p><p><button id="watch">Watch it happen</button> <button id="lines">See the lines in the cockpit</button></p>`;
const COMES = "The log reader is on its way: 6 MB the first time.";
const waiting = []; // who asked, in the order in which the answers come
let ready = false;
let latest;

const first = `import ${JSON.stringify(new URL("reader.js", import.meta.url).href)};`;
const worker = new Worker(URL.createObjectURL(new Blob([first], { type: "text/javascript" })), { type: "module" });
worker.onmessage = ({ data }) => {
    if (data.loaded) return document.documentElement.style.setProperty("--loaded", data.loaded);
    ready = true;
    waiting.shift()(data);
};
worker.onerror = () => waiting.splice(0).forEach(answer => answer({ refused: "The program's files do not arrive: reload the page." }));

/** Show the report on the page; false if these files are none to be told about, but to be looked at in the cockpit. */
export async function report(files, openInCockpit, question = "explained") {
    section.textContent = ready ? "Reading …" : COMES;
    section.className = "loading";
    const typing = document.activeElement === element("pasted"); // what somebody writes stays in sight
    if (!typing) section.scrollIntoView({ block: "center" });
    latest = files;
    const { refused, cockpit, html, film, named, anonymous } = await new Promise(done => {
        waiting.push(done);
        worker.postMessage({ [question]: files });
    });
    if (files !== latest) return true; // the text is another one by now
    section.className = "";
    section.textContent = refused ?? "";
    if (!html) return !cockpit;
    section.innerHTML = html.replace("</h2>", () => `</h2>${film && `<figure>${film}</figure>`}${named ? BAR : ""}`);
    if (!typing) section.scrollIntoView();
    if (!named) return true;
    element("copy").onclick = async () => {
        await copy(...(element("named").checked ? named : anonymous));
        element("copy").textContent = "Copied";
    };
    element("lines").onclick = () => openInCockpit(files);
    element("watch").hidden = !film;
    element("watch").onclick = () => (section.querySelector("figure").innerHTML = film); // from its beginning
    return true;
}
