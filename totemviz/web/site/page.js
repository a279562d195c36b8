// The script of every page. It loads the simulator and the log analyzer only when they are needed.
import { download, DownloadError, importScripts } from "./download.js";
import { parseLink, SIMULATOR_HASH } from "./links.js";
import { addFiles, restoreReport, setUpReport } from "./report.js";
import { clearStatus, showError, showFatalError, showSimulatorLoading } from "./status.js";
import * as tab from "./tab.js";

const PLACE_LOST = "This tab couldn't keep your place. If you changed a simulation, select “Resume a session.”";

const { body } = document;
let app; // A promise for the simulator, which is set when it starts to load.
let routeCount = 0;

function loadApp(link) {
    app ??= importScripts("./app.js", "the simulator's scripts").then(({ start }) => start(link));
    return app;
}

/**
 * Return the first screen of a lesson (see previews.py), or undefined if there is none.
 * A lesson that was opened before gets no preview, because it might continue at a later step.
 */
async function fetchPreview(hash) {
    const [, name] = hash.match(/^#lesson=([\w-]+)$/) ?? [];
    try {
        if (!name || localStorage.getItem(`totemviz-opened-${name}`)) return undefined;
        return await download(`preview-${name}.json`, response => response.json());
    } catch {
        return undefined; // The lesson works without it.
    }
}

/** Show the simulator or the static page, depending on the current entry of the browser's history. */
async function route() {
    const ownCount = ++routeCount;
    if (!parseLink(location.hash)) {
        await hideSimulator();
        return restoreReport();
    }
    showSimulatorLoading();
    const link = await findPlace();
    const preview = link.bookmark ? undefined : fetchPreview(link.hash);
    const simulator = await loadApp(link);
    if (ownCount !== routeCount) return;
    simulator.show(link);
    simulator.showPreview(link.hash, await preview);
}

async function hideSimulator() {
    clearStatus();
    (await app?.catch(() => {}))?.hide();
}

/**
 * Return what the current history entry opens in the simulator. This is a link from links.js. If the visitor has been
 * there, it also has the `recordId`, the `bookmark`, and the `inputs` from tab.js.
 */
async function findPlace() {
    const isHeaderLink = location.hash === SIMULATOR_HASH;
    const recordId = tab.getEntryId("simulator") ?? (isHeaderLink ? tab.getLatestId("simulator") : undefined);
    const record = tab.getRecord(recordId);
    if (!record) return { ...parseLink(location.hash), ...(recordId && { notice: PLACE_LOST }) };
    history.replaceState({ simulator: recordId }, "", record.hash);
    const inputs = await Promise.all((record.inputs ?? []).map(tab.loadInput));
    const hasFiles = inputs.length > 0 && inputs.every(Boolean);
    const start = record.bookmark || hasFiles ? { hash: record.hash } : parseLink(record.hash);
    return { ...start, recordId, bookmark: record.bookmark, inputs: hasFiles ? inputs : [] };
}

function openInSimulator(inputs, { replacesEntry = false } = {}) {
    const recordId = tab.createId();
    tab.saveRecord(recordId, { hash: "#file", inputs: tab.keepInputs(inputs) });
    history[replacesEntry ? "replaceState" : "pushState"]({ simulator: recordId }, "", "#file");
    route();
}

/** Open the files or file system entries that the user has selected or dropped. */
async function openFiles(items) {
    const isFromSimulator = Boolean(parseLink(location.hash));
    if (isFromSimulator) {
        // The report is part of the static page. The browser's Back button returns to the simulator.
        routeCount += 1;
        history.pushState(null, "", location.pathname);
        await hideSimulator();
    }
    await addFiles(items, { isFromSimulator });
}

/** Follow the header's links without leaving the page if possible, because large files last only as long as the page. */
function handleHeaderLink(event) {
    const link = event.target.closest("a");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    const isToSimulator = link.hash === SIMULATOR_HASH;
    if (isToSimulator ? !app : link.pathname !== location.pathname) return;
    event.preventDefault();
    const isAlreadyThere = isToSimulator ? parseLink(location.hash) : !location.hash;
    if (!isAlreadyThere) history.pushState(null, "", location.pathname + link.hash);
    route();
}

function handleFileInput() {
    addEventListener("change", ({ target }) => {
        if (target.type !== "file" || !target.files.length) return;
        openFiles([...target.files]);
        target.value = ""; // Otherwise, selecting the same file again wouldn't fire an event.
    });
    addEventListener("dragover", event => {
        event.preventDefault();
        body.classList.add("dropping");
    });
    addEventListener("dragleave", () => body.classList.remove("dropping"));
    addEventListener("drop", event => {
        event.preventDefault();
        body.classList.remove("dropping");
        const items = [...event.dataTransfer.items].filter(({ kind }) => kind === "file");
        if (items.length) openFiles(items.map(item => item.webkitGetAsEntry() ?? item.getAsFile()));
    });
}

/** Let the user pause the recording on the home page. An image can't be paused, so its SVG is put into the page. */
function handlePauseButton(button, recording) {
    const image = recording.querySelector("img");
    const picture = recording.attachShadow({ mode: "open" });
    picture.innerHTML = `<slot></slot><style>
        svg { display: block; width: 100%; height: auto; }
        g { animation-play-state: var(--play-state, running); }</style>`;
    async function replaceImage() {
        const response = await fetch(image.currentSrc).catch(() => null);
        if (!response?.ok) return;
        const svg = new DOMParser().parseFromString(await response.text(), "image/svg+xml");
        picture.firstChild.replaceWith(svg.documentElement);
        button.hidden = false;
    }
    image.addEventListener("load", replaceImage); // This also fires when a new window size selects the other image.
    if (image.complete) replaceImage();
    button.addEventListener("click", () => {
        const shouldPause = recording.style.getPropertyValue("--play-state") !== "paused";
        recording.style.setProperty("--play-state", shouldPause ? "paused" : "running");
        button.textContent = shouldPause ? "Play" : "Pause";
    });
}

const recording = document.getElementById("recording");
if (recording) handlePauseButton(document.getElementById("pause"), recording);

if (typeof WebAssembly !== "object" || typeof DecompressionStream !== "function") {
    showError("This site needs a recent browser with WebAssembly enabled. Update your browser, or try a different one.");
} else {
    addEventListener("unhandledrejection", ({ reason }) => reason instanceof DownloadError && showFatalError(reason.message));
    addEventListener("popstate", route); // This also fires for links within the page.
    addEventListener("pageshow", ({ persisted }) => persisted && route()); // Another page might have changed the record.
    handleFileInput();
    setUpReport(openInSimulator);
    document.querySelector(".site-links").addEventListener("click", handleHeaderLink);

    // Preload the simulator while the pointer rests on the start button.
    const startButton = document.getElementById("start");
    startButton?.addEventListener("pointerenter", () => {
        setTimeout(() => startButton.matches(":hover") && loadApp(parseLink(startButton.hash)), 200);
    });

    route();
}
