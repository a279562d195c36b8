// Every page: its text is there at once, the program comes behind it and takes over when it is wanted.
const { body } = document;
let program; // once somebody may want it

/** Beside the button, or at the edge of the window while the program comes. */
function status(text) {
    Object.assign(document.getElementById("status"), { textContent: text, className: text && "loading" });
}

/** `#lesson=domino`, `#run=…` say what `totemviz lesson domino` and so on say in a terminal. */
function order(hash) {
    const [, what, which] = hash.match(/^#(lesson|run|play|resume)\b=?(.*)/) ?? [];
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
    } else if (program) {
        status("");
        (await program).hide();
    }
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
        history.pushState(null, "", location.pathname); // the report is text; Back leads to the program again
        await follow();
    }
    const found = await Promise.all(given);
    if (!(await (await reports()).report(found, openInCockpit))) openInCockpit(found);
}

if (typeof WebAssembly !== "object" || typeof DecompressionStream !== "function") {
    status("This browser is too old, or has WebAssembly switched off. Open this page in another one.");
} else {
    const start = document.getElementById("start"); // but for the page about files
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
        clearTimeout(pause);
        pause = setTimeout(async () => {
            const text = pasted.value.trim();
            if (text) (await reports()).report([{ name: `${text}\n` }], openInCockpit);
        }, 500);
    });
    pasted?.addEventListener("input", reports, { once: true }); // it takes a second or two to be ready
    // 8 MB are for who is about to begin, not for who reads.
    start?.addEventListener("pointerenter", () => setTimeout(() => start.matches(":hover") && load("#play"), 200));
    follow();
    const [, seen] = location.hash.match(/^#seen=([\w=-]+)/) ?? []; // what somebody's log told: a link to its film
    if (seen) reports().then(({ report }) => report([{ name: seen }], openInCockpit, "shared"));
}
