// The program, in a worker: Python, its files, and what a shell would give it. The page is its terminal.
import { keepFolder } from "./keeping.js";
import { fetchPack, startPython, unpack } from "./python.js";

const KEPT = "/kept/totemviz"; // in the browser, for the next visit
const FOLDER = "/home/pyodide/Downloads"; // where the program was started: what it writes there is the user's
const FRAME = 5000; // bytes: so much is the first screen, not what goes before it
const given = new Set(); // files that came from the user
let FS, python, terminal, later, size;

/** Decrypts AES in CBC mode, as the program wants it (replay/capture/crypto.py); that is loaded for who brings files. */
async function useCiphers() {
    const { cbc } = await import("./aes.js");
    python.pyimport("totemviz.replay.capture.crypto").create_decryptor = key => {
        const way = cbc(key.toJs(), new Uint8Array(16), { disablePadding: true });
        return blocks => python.toPy(way.decrypt(blocks.toJs())).tobytes();
    };
}

async function prepare(files) {
    FS = files;
    FS.mkdirTree(FOLDER);
    FS.mkdirTree(KEPT);
    const tell = path => path.startsWith(`${KEPT}/sessions/`) && postMessage({ resumable: true });
    const keep = await keepFolder(FS, KEPT, tell).catch(() => {}); // some browsers keep nothing
    if (keep) setInterval(keep, 100); // whoever reloads finds what he saw
}

async function begin({ address, light }) {
    const env = {
        TEXTUAL_DRIVER: "totemviz.web.driver:PageDriver",
        TOTEMVIZ_STATE_DIR: KEPT,
        TOTEMVIZ_CONFIG: `${KEPT}/config.toml`,
        TOTEMVIZ_PAGE: address,
        TOTEMVIZ_THEME: light ? "totemviz-light" : "",
        COLORTERM: "truecolor",
        TERM: "xterm-256color",
    };
    python = await startPython("start", env, prepare);
    const write = bytes => {
        if (bytes.length > FRAME) later ??= setTimeout(fetchLater, 1000);
        postMessage({ output: bytes.slice() });
        return bytes.length;
    };
    python.setStdin({ stdin: () => null, isatty: true });
    python.setStdout({ write, isatty: true });
    python.setStderr({ write, isatty: true });
    terminal = python.pyimport("totemviz.web.driver");
    terminal.without_threads();
    terminal.resized(...size);
    python.pyimport("os").chdir(FOLDER);
    setInterval(deliver, 500);
}

/** What else the program may load, before somebody waits for it. */
async function fetchLater() {
    unpack(await fetchPack("later"));
    python.pyimport("importlib").invalidate_caches();
}

/** Hand new files to the user; none is half written, as Python does nothing meanwhile. */
function deliver() {
    for (const name of FS.readdir(FOLDER)) {
        const path = `${FOLDER}/${name}`;
        if (given.has(name) || !FS.isFile(FS.stat(path).mode)) continue;
        postMessage({ download: { name, content: FS.readFile(path) } });
        FS.unlink(path);
    }
}

/** Do what `totemviz ARGUMENTS` does, or what suits the files in the cockpit. */
async function run(wanted) {
    const { command = [], files = [] } = wanted;
    if (!terminal) return; // it has been said why
    for (const { name, content } of files) {
        given.add(name);
        FS.writeFile(`${FOLDER}/${name}`, new Uint8Array(content));
    }
    if (files.length) await useCiphers();
    postMessage({ began: true });
    const cli = python.pyimport("totemviz.cli");
    await cli.command_in_page(python.toPy(command), python.toPy(files.map(({ name }) => name)));
    if (wanted === latest) postMessage({ ended: true });
}

let last = Promise.resolve();
let latest; // of all commands

onmessage = ({ data }) => {
    const [[order, what]] = Object.entries(data);
    if (order === "resized") {
        size = what; // also while Python is on its way
        return void terminal?.resized(...size);
    }
    if (order !== "begin" && order !== "run") return void terminal?.done(order, ...[what].flat());
    // One command at a time: a screen that is still there, or about to be, makes room.
    const leaving = setInterval(() => terminal?.done("left"), 50);
    latest = what;
    last = last
        .then(() => clearInterval(leaving))
        .then(() => (order === "begin" ? begin(what) : run(what)))
        .catch(error => postMessage({ fault: String(error.message ?? error) }));
};
