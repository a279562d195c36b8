// The program that runs in worker.js, on the page: its terminal, and beside it what beside.py tells, as text and buttons.
import { FitAddon } from "./addon-fit.js";
import { Unicode11Addon } from "./addon-unicode11.js";
import { WebglAddon } from "./addon-webgl.js";
import { copy } from "./copy.js";
import morphdom from "./morphdom-esm.js";
import { Terminal } from "./xterm.js";

const RELEASE = new URL(".", import.meta.url).href; // the folder with everything of this one
const SITE = new URL("..", import.meta.url).href;
const { body } = document;
const element = id => document.getElementById(id);
const { title } = document;
const home = location.pathname;
const fit = new FitAddon();
let terminal, worker;
let opened; // the address of what runs
let wanted = false; // or the program waits behind the text
let ready = false; // there is something on its screen
let coming = 0; // commands that have not begun: what is still heard is from the one before
let place; // the lesson in it, once that is known: its name, its question
let keeping; // everything, for a visit without network: later, so that nothing comes beside the first screen

/** The program instead of the text, once there is something on its screen. */
function sync() {
    const running = wanted && ready;
    const begins = running && !body.classList.contains("running");
    body.classList.toggle("running", running);
    document.title = running && place?.[1] ? `${place[1]} · totemviz` : title;
    if (begins) focus();
    if (!running || !place) return;
    // The address follows the lesson: it can be copied, and opens the program there again.
    const [lesson] = place;
    const address = lesson ? `#lesson=${lesson}` : opened?.startsWith("#lesson") ? "#play" : opened;
    if (address !== opened) history.replaceState(null, "", home + (opened = address));
}

function hide() {
    wanted = false;
    sync();
}

/** Keys go to the terminal; a phone would open its keyboard for that. */
function focus() {
    if (!matchMedia("(pointer: coarse)").matches) terminal.focus();
}

const send = order => worker.postMessage(order);

function run(order) {
    ready &&= body.classList.contains("running"); // what waits behind the text is not what is wanted now
    place = undefined;
    coming += 1;
    send({ run: order });
}

/** New text in one of the boxes; whoever types there goes on typing. */
function put(box, html) {
    const now = element(box).cloneNode();
    now.innerHTML = html;
    const typed = field => field.tagName === "INPUT" && field === document.activeElement;
    morphdom(element(box), now, { childrenOnly: true, onBeforeElUpdated: field => !typed(field) });
}

/** What is told beside the terminal; only what is new. */
const beside = {
    files: () => element("files").click(),
    said: text => (element("said").textContent = text),
    lesson: html => put("lesson", html),
    scheme(colours) {
        document.documentElement.style.colorScheme = colours;
        terminal.options.theme = { background: getComputedStyle(body).backgroundColor };
    },
    dialog(html) {
        element("dialog").hidden = !html;
        put("dialog", html);
    },
    place: now => (place = now),
    ring(picture) {
        element("ring").innerHTML = picture;
        body.classList.toggle("drawn", Boolean(picture));
    },
};

function openTerminal() {
    terminal = new Terminal({
        allowProposedApi: true, // for the widths of signs
        convertEol: true,
        scrollback: 0, // nor room for a bar
        fontFamily: "cells, monospace",
        fontSize: Math.max(9, Math.min(15, Math.floor(innerWidth / 80 / 0.603))), // at least 80 cells
    });
    terminal.loadAddon(fit);
    terminal.loadAddon(new Unicode11Addon());
    terminal.unicode.activeVersion = "11";
    terminal.open(element("terminal"));
    try {
        terminal.loadAddon(new WebglAddon()); // draws bars without gaps
    } catch {
        // the terminal's own way of drawing does, too
    }
    fit.fit();
    new ResizeObserver(() => fit.fit()).observe(element("terminal"));
    terminal.onResize(({ cols, rows }) => send({ resized: [cols, rows] }));
    terminal.onData(keys => send(keys === "\x1b" ? { pressed: "escape" } : { typed: keys })); // which begins others
    // The browser pastes, copies what is marked, and leads out of the terminal.
    terminal.attachCustomKeyEventHandler(({ key, ctrlKey, altKey }) => {
        const copies = key === "c" && terminal.hasSelection();
        return !(key === "F6" || (ctrlKey && !altKey && (key === "v" || copies)));
    });
    terminal.parser.registerOscHandler(7378, text => {
        if (coming) return true;
        for (const [what, now] of Object.entries(JSON.parse(text))) beside[what](now);
        ready = true;
        sync();
        keeping ??= setTimeout(() => navigator.serviceWorker?.register(`${SITE}offline.js`), 10_000);
        return true;
    });
    // What the program copies: base64 of UTF-8 behind the name of a clipboard.
    terminal.parser.registerOscHandler(52, text => {
        const bytes = Uint8Array.from(atob(text.split(";")[1]), sign => sign.charCodeAt(0));
        copy(new TextDecoder().decode(bytes)).catch(() => {});
        return true;
    });
}

/** Whatever is pressed beside the terminal is a key of the program, a line of its list, or a text in its field. */
function listen() {
    addEventListener("click", event => {
        const { dataset, id } = event.target.closest("button") ?? { dataset: {} };
        element("keys").classList.toggle("all", id === "more");
        if (id === "open") element("files").click();
        else if (dataset.key) send({ pressed: dataset.key });
        else if (dataset.line) send({ chosen: Number(dataset.line) });
        else if (event.target.closest("a, input, summary, main") || getSelection().toString()) return;
        focus();
    });
    addEventListener("input", ({ target: { id, value } }) => {
        if (id.startsWith("field-")) send({ filled: [id.slice(6), value] });
    });
    // Whoever pressed a button beside the terminal goes on with keys.
    addEventListener("keydown", event => {
        const { target, key, keyCode, shiftKey, ctrlKey, altKey, metaKey } = event;
        if (key === "Enter" && target.id.startsWith("field-")) send({ pressed: "enter" });
        const own = target.closest("#terminal, input") || (target !== body && /^(Enter| )$/.test(key)) || key === "Tab";
        if (own || ctrlKey || altKey || metaKey || !body.classList.contains("running")) return;
        event.preventDefault();
        terminal.focus();
        if (key.length === 1) terminal.input(key);
        else terminal.textarea.dispatchEvent(new KeyboardEvent("keydown", { key, keyCode, shiftKey }));
    });
}

const answers = {
    loaded: share => document.documentElement.style.setProperty("--loaded", share),
    began: () => terminal.write("\x1bc\x1b[2mOne moment …\x1b[m\n", () => (coming -= 1)), // behind the last one's output
    output: bytes => terminal.write(bytes),
    download({ name, content }) {
        const href = URL.createObjectURL(new Blob([content]));
        Object.assign(document.createElement("a"), { href, download: name }).click();
        setTimeout(() => URL.revokeObjectURL(href), 60_000);
    },
    /** A command has printed all it had to say; a screen that was left gives way to the text. */
    ended() {
        if (ready) history.replaceState(null, "", home);
        wanted &&= !ready;
        ready = true;
        opened = undefined;
        sync();
    },
    resumable: () => (element("resume").hidden = false),
    fault(text) {
        hide();
        element("status").textContent = `The page has failed; what you did is kept. Reload it to go on. ${text}`;
    },
};

/** What the program needs around it, added to the text of whatever page this is. */
async function furnish() {
    const texts = ["program.html", "xterm.css", "program.css"].map(async file => (await fetch(RELEASE + file)).text());
    const [parts, ...styles] = await Promise.all(texts);
    const style = styles.join("").replaceAll("url(", `url(${RELEASE}`);
    body.insertAdjacentHTML("beforeend", `<style>${style}</style>${parts}`);
    // The terminal measures its cells when it opens.
    await Promise.allSettled(["", "bold "].map(weight => document.fonts.load(`${weight}15px cells`)));
    openTerminal();
    listen();
}

/** Begin to load; `command` is what waits behind the text, or is wanted at once, at this address. */
export async function start(address, command) {
    // A worker loaded by its address would not be bound by the page's policy; one that begins as a blob is.
    const first = `import ${JSON.stringify(`${RELEASE}worker.js`)};`;
    worker = new Worker(URL.createObjectURL(new Blob([first], { type: "text/javascript" })), { type: "module" });
    worker.onmessage = ({ data }) => {
        for (const [answer, what] of Object.entries(data)) answers[answer](what);
    };
    worker.onerror = event => answers.fault(event.message ?? "Its files do not arrive: reload the page.");
    await furnish();
    send({ resized: [terminal.cols, terminal.rows] });
    send({ begin: { address: SITE, light: matchMedia("(prefers-color-scheme: light)").matches } });
    opened = address;
    run({ command });
    globalThis.totemviz = { terminal, run }; // for tests, and for whoever looks into the page
    return {
        show(address, order) {
            wanted = true;
            if (order.files || address !== opened) run(order);
            opened = address;
            sync();
        },
        hide,
    };
}
