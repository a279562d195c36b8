// Runs the totemviz command line in a worker, so that the page stays responsive during a simulation.
import { installCipher } from "./cipher.js";
import { DownloadError } from "./download.js";
import { fetchBundle, loadBundleSync, startPython, unpackBundle, writeInputs } from "./python.js";
import { persistDirectory } from "./storage.js";

const STATE_DIRECTORY = "/kept/totemviz"; // This path is part of the keys in IndexedDB, so it must not change.
const WORKING_DIRECTORY = "/home/pyodide/Downloads";
const CACHE_DIRECTORY = "/tmp/cache";
const MIN_FRAME_BYTES = 5000; // A write of this size is a full screen, and not just terminal setup.

let FS, python, driver, terminalSize, colorScheme, prefetchTimer;
let queue = Promise.resolve();
let latestRequest;

/** Fetch an example recording, whose captures are encrypted. Return false if the server can't be reached. */
function downloadRecording(name) {
    installCipher(python);
    return loadBundleSync(`recording-${name}`, { shouldRetry: false });
}

async function prepareFileSystem(fileSystem) {
    FS = fileSystem;
    FS.mkdirTree(WORKING_DIRECTORY);
    FS.mkdirTree(STATE_DIRECTORY);
    const onFile = path => path.startsWith(`${STATE_DIRECTORY}/sessions/`) && postMessage({ hasSavedSession: true });
    const saveChanges = await persistDirectory(FS, STATE_DIRECTORY, onFile).catch(() => {}); // Storage might be blocked.
    if (saveChanges) setInterval(saveChanges, 100);
}

async function initialize({ siteUrl, theme, prefersReducedMotion, hasTouchScreen }) {
    const env = {
        TEXTUAL_DRIVER: "totemviz.web.textual_driver:BrowserDriver",
        TOTEMVIZ_STATE_DIR: STATE_DIRECTORY,
        TOTEMVIZ_CACHE_DIR: CACHE_DIRECTORY,
        TOTEMVIZ_CONFIG: `${STATE_DIRECTORY}/config.toml`,
        TOTEMVIZ_PAGE: siteUrl,
        TOTEMVIZ_THEME: theme,
        TOTEMVIZ_ANIMATIONS: prefersReducedMotion ? "false" : "",
        COLORTERM: "truecolor",
        TERM: "xterm-256color",
    };
    python = await startPython("start", env, prepareFileSystem);
    const write = bytes => {
        if (bytes.length > MIN_FRAME_BYTES) prefetchTimer ??= setTimeout(prefetchRemainingModules, 1000);
        postMessage({ output: bytes.slice() });
        return bytes.length;
    };
    python.setStdin({ stdin: () => null, isatty: true });
    python.setStdout({ write, isatty: true });
    python.setStderr({ write, isatty: true });
    driver = python.pyimport("totemviz.web.textual_driver");
    driver.disable_threads();
    driver.BrowserDriver.has_touch_screen = hasTouchScreen;
    driver.set_terminal_size(...terminalSize);
    if (colorScheme) driver.set_color_scheme(colorScheme);
    python.pyimport("totemviz.examples.recordings").download_recording = downloadRecording;
    python.pyimport("os").chdir(WORKING_DIRECTORY);
    downloadSavedFiles();
}

async function prefetchRemainingModules() {
    const bundle = await fetchBundle("later").catch(() => {});
    if (!bundle) return; // The first import that needs the bundle tries again.
    unpackBundle(bundle);
    python.pyimport("importlib").invalidate_caches();
}

/**
 * Offer each file that the user saves as a download, in whichever directory it is.
 * fileio/atomic.py completes every file by renaming a temporary one, so no file is partly written.
 */
function downloadSavedFiles() {
    const { rename } = FS;
    FS.rename = (source, target) => {
        rename(source, target);
        const isInternal = [STATE_DIRECTORY, CACHE_DIRECTORY].some(directory => target.startsWith(`${directory}/`));
        if (isInternal || !source.endsWith(".partial")) return;
        postMessage({ download: { name: target.split("/").at(-1), content: FS.readFile(target) } });
        setTimeout(() => FS.analyzePath(target).exists && FS.unlink(target)); // The name can then be used again.
    };
}

/** Return to a bookmark, open the user's inputs in the simulator, or run a totemviz command. */
async function run(request) {
    const { hash = "", bookmark, command = [], inputs = [] } = request;
    if (!driver) return; // Initialization has failed, and the error has already been reported.
    if (inputs.length) {
        writeInputs(inputs);
        installCipher(python);
    }
    postMessage({ started: true });
    const paths = python.toPy(inputs.map(({ name }) => name));
    driver.BrowserDriver.link = bookmark ? "" : hash;
    const error = bookmark
        ? await driver.run_from_bookmark(bookmark, paths)
        : await python.pyimport("totemviz.cli").run_in_browser(python.toPy(command), paths);
    if (request === latestRequest) postMessage({ exited: error });
}

/** Run a task after the previous one. An earlier application might still be starting, so keep asking it to exit. */
function enqueue(task) {
    const exitTimer = setInterval(() => driver?.dispatch_input("exit_app"), 50);
    queue = queue
        .then(() => clearInterval(exitTimer))
        .then(task)
        .catch(error => postMessage(error instanceof DownloadError ? { failed: error.message } : { crashed: String(error) }));
}

onmessage = ({ data }) => {
    if (data.input) {
        driver?.dispatch_input(...data.input);
    } else if (data.resize) {
        terminalSize = data.resize; // Python might not be loaded yet.
        driver?.set_terminal_size(...terminalSize);
    } else if (data.colorScheme) {
        colorScheme = data.colorScheme;
        driver?.set_color_scheme(colorScheme);
    } else if (data.initialize) {
        enqueue(() => initialize(data.initialize));
    } else {
        latestRequest = data.run;
        enqueue(() => run(data.run));
    }
};
