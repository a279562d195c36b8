// Every page: its text is there at once, the program comes behind it and takes over when it is wanted.
const { body } = document;
const embedded = new URLSearchParams(location.search).has("embed"); // in somebody's text: the film alone
const own = body.dataset.lesson ? `#lesson=${body.dataset.lesson}` : "#play"; // what this page is about
const home = location.pathname; // the program gives the address of its lesson
let program; // once somebody may want it

/** Beside the button, or at the edge of the window while the program comes. */
function status(text) {
    Object.assign(document.getElementById("status"), { textContent: text, className: text && "comes" });
}

/** `#lesson=domino`, `#run=…`, `#night` (of today), `#night=2026-12-24` say what `totemviz lesson domino` and so on say in a terminal. */
function order(hash) {
    const [, what, which] = hash.match(/^#(lesson|run|night|play|resume)\b=?(.*)/) ?? [];
    return what && ({ play: [], resume: ["--resume"] }[what] ?? [what, which].filter(Boolean)); // else the text is wanted
}

function load(hash) {
    program ??= import("./program.js").then(async ({ start }) => start(hash, order(hash)));
    return program;
}

/** What the address says is on the screen: the text, or the program with this in it. */
async function follow() {
    const { hash } = location;
    const wanted = order(hash);
    if (wanted) {
        status("The program is on its way: 8 MB the first time.");
        (await load(hash)).show(hash, { command: wanted });
    } else if (location.pathname !== home) location.reload();
    else if (program) {
        status("");
        (await program).hide();
    }
}

/** Somebody begins; the browser's Back leads to the text again. */
function begin() {
    history.pushState(null, "", own);
    follow();
}

const reports = () => import("./report.js");

async function openInCockpit(files) {
    if (!order(location.hash)) history.pushState(null, "", "#play");
    (await load("#play")).show(location.hash, { files });
}

/** Files of an admin, or a text: what happened is told on the page, captures and runs open in the cockpit. */
async function read(files) {
    const given = files.map(async file => ({ name: file.name, content: await file.arrayBuffer() }));
    if (order(location.hash)) {
        history.pushState(null, "", home); // the report is text; Back leads to the program again
        await follow();
    }
    const found = await Promise.all(given);
    if (!(await (await reports()).report(found, openInCockpit))) openInCockpit(found);
}

/** What to look for in a log is found at once, without the program. */
function find(text) {
    for (const sign of document.querySelectorAll("td:first-child:has(code)")) {
        sign.dataset.found = text.split("\n").find(line => line.includes(sign.textContent)) ?? "";
    }
}

/** The film that is chosen can be held, and dragged to any moment. */
function play(bar) {
    const [button, range] = bar.children;
    const moves = () => bar.parentElement.getAnimations({ subtree: true }).map(one => [one, one.effect.getTiming()]);
    button.onclick = () => moves().forEach(([one]) => (one.playState === "running" ? one.pause() : one.play()));
    range.oninput = () => {
        for (const [one, { delay, duration }] of moves()) {
            one.pause();
            one.currentTime = delay + (duration * range.value) / 1001; // the very end would be the beginning
        }
    };
    setInterval(() => {
        const [[one, { delay, duration }] = [bar, {}]] = moves();
        button.textContent = one.playState === "running" ? "❚❚" : "▶";
        if (one.playState === "running") range.value = (((one.currentTime - delay) % duration) / duration) * 1000;
    }, 100);
    bar.hidden = false;
}

/** A run of somebody's own, before there is a program: its title, its nodes, and what was done to them. */
async function announce(run) {
    const packed = atob(run.split(".")[1].replace(/-/g, "+").replace(/_/g, "/"));
    const bytes = Uint8Array.from(packed, sign => sign.charCodeAt(0)).slice(4); // behind its checksum
    const plain = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"));
    const scenario = await new Response(plain).text();
    const letter = node => String.fromCharCode(64 + Number(node));
    const deeds = scenario.matchAll(/^action = "(\w+)"\nat = "([\w.]+)"(?:\n\w+ = .*)*?\nnodes? = \[?([\d, ]+)/gm);
    const lines = [...deeds].slice(0, 8).map(([, deed, at, nodes], row) => {
        const told = `${at}: ${deed.replace(/_/g, " ")} ${nodes.replace(/\d+/g, letter)}`;
        return `<text x="225" y="${60 + 22 * row}">${told}</text>`;
    });
    const count = Math.min(26, scenario.match(/^\[cluster\]\nnodes = (\d+)/m)?.[1] ?? 3);
    const nodes = Array.from({ length: count }, (_, node) => {
        const [x, y] = [Math.sin, Math.cos].map(way => 72 * way((2 * Math.PI * node) / count));
        return `<g transform="translate(${110 + x} ${115 - y})"><circle r="15"/><text x="-5" y="5">${letter(node + 1)}</text></g>`;
    });
    document.querySelector("figure").innerHTML = `<svg class="run" viewBox="0 0 420 230"><circle cx="110" cy="115" r="72"/>
        <text x="225" y="36" font-weight="700"/>${nodes.join("")}${lines.join("")}</svg><figcaption></figcaption>`;
    const title = scenario.match(/^title = "(.+)"$/m)?.[1] ?? "Three nodes";
    for (const place of document.querySelectorAll("h1, .run [font-weight]")) place.textContent = title;
}

/** In somebody's text there is the film alone, and a link to all the rest. */
function embed() {
    body.classList.add("embedded");
    const link = { target: "_blank", href: home + location.hash, textContent: document.querySelector("h1").innerText };
    document.querySelector("figcaption")?.replaceChildren(Object.assign(document.createElement("a"), link), " · totemviz");
}

const [, run] = location.hash.match(/^#run=(.+)/) ?? [];
if (run) await announce(run).catch(() => {}); // the program says what is wrong with it
const bar = document.getElementById("bar");
if (bar) play(bar);
if (embedded) embed();

if (typeof WebAssembly !== "object" || typeof DecompressionStream !== "function") {
    status("This browser is too old, or has WebAssembly switched off. Open this page in another one.");
} else {
    const start = document.getElementById("start"); // but for the page about files
    start?.addEventListener("click", begin);
    addEventListener("popstate", follow); // links within the page, too
    addEventListener("change", ({ target }) => {
        if (target.type !== "file" || !target.files.length) return;
        read([...target.files]);
        target.value = ""; // so that the same file can be chosen again
    });
    addEventListener("dragover", event => {
        event.preventDefault();
        body.classList.add("dropping");
    });
    addEventListener("dragleave", () => body.classList.remove("dropping"));
    addEventListener("drop", event => {
        event.preventDefault();
        body.classList.remove("dropping");
        if (event.dataTransfer.files.length) read([...event.dataTransfer.files]);
    });
    const pasted = document.getElementById("pasted"); // only on the page about files
    let pause;
    pasted?.addEventListener("input", () => {
        find(pasted.value);
        clearTimeout(pause);
        pause = setTimeout(async () => {
            const text = pasted.value.trim().replace(/^[\w.-]+$/, "What is $&?"); // a word alone is asked about
            if (text) (await reports()).report([{ name: `${text}\n` }], openInCockpit);
        }, 500);
    });
    pasted?.addEventListener("input", reports, { once: true }); // it takes a second or two to be ready
    // 8 MB are for who is about to begin, not for who reads.
    start?.addEventListener("pointerenter", () => setTimeout(() => start.matches(":hover") && load(own), 200));
    if (!embedded) follow();
    const [, seen] = location.hash.match(/^#seen=([\w=-]+)/) ?? []; // what somebody's log told: a link to its film
    if (seen) reports().then(({ report }) => report([{ name: seen }], openInCockpit, "shared"));
}
