// The script of every page. It loads the simulator and the log analyzer only when they are needed.
import { download, DownloadError } from "./download.js";
import { makeInput, makeTextInput, readItem } from "./inputs.js";
import { parseLink } from "./links.js";
import { clearStatus, createButton, showError, showFatalError, showLoading, showSimulatorLoading } from "./status.js";

const { body } = document;
let app; // A promise for the simulator, which is set when it starts to load.
let analyzer; // The log analyzer's module, once it has loaded.
// Only the log analyzer's page has a list of inputs and a text area.
const chosen = document.getElementById("chosen");
const textArea = document.getElementById("pasted");
let chosenInputs = [];

/** Import a module. The browser doesn't say which of its files has failed, so `title` names them all. */
const importScripts = (path, title) => import(path).catch(() => Promise.reject(new DownloadError(title)));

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

async function loadAnalyzer() {
    if (!analyzer) {
        showLoading(`Loading the log analyzer. The first visit downloads about ${body.dataset.analyzerMb} MB.`);
        analyzer = await importScripts("./analyzer.js", "the log analyzer's scripts");
        clearStatus();
    }
    return analyzer;
}

/** Show the simulator or the static page, depending on the URL. */
async function route() {
    const link = parseLink(location.hash, history.state?.savedRun);
    if (link) return showSimulator(link);
    clearStatus();
    (await app?.catch(() => {}))?.hide();
}

async function showSimulator(link) {
    showSimulatorLoading();
    const preview = fetchPreview(link.hash);
    const simulator = await loadApp(link);
    if (link.hash !== location.hash) return;
    simulator.show(link);
    simulator.showPreview(link.hash, await preview);
}

function openInSimulator(inputs) {
    history.pushState(null, "", "#file");
    showSimulator({ hash: "#file", inputs });
}

/** List the chosen files and folders, each with a button that removes it. */
function setChosenInputs(inputs) {
    chosenInputs = inputs;
    chosen?.replaceChildren(...inputs.map(input => {
        const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Remove" });
        button.setAttribute("aria-label", `Remove ${input.name}`);
        button.onclick = () => {
            setChosenInputs(chosenInputs.filter(other => other !== input));
            analyzeInputs({ shouldScroll: false }); // The next button must not move away under the user's finger.
        };
        const item = document.createElement("li");
        item.append(input.name, " ", button);
        return item;
    }));
}

/** Analyze the chosen inputs together with the pasted text. Captures and saved runs open in the simulator. */
async function analyzeInputs(options) {
    await loadAnalyzer();
    const pasted = textArea?.value.trim() ? [makeTextInput(textArea.value, chosenInputs)] : [];
    analyzer.analyze([...chosenInputs, ...pasted], openInSimulator, options);
}

/** Add the files or file system entries that the user has selected or dropped. */
async function openFiles(items) {
    if (parseLink(location.hash)) {
        // The report is part of the static page. The browser's Back button returns to the simulator.
        history.pushState(null, "", location.pathname);
        await route();
    }
    if (!chosen) chosenInputs = []; // Without a list, earlier inputs could be neither seen nor removed.
    const unreadable = [];
    for (const item of items) {
        const content = await readItem(item).catch(() => undefined);
        if (content) setChosenInputs([...chosenInputs, makeInput(item.name, content, chosenInputs)]);
        else unreadable.push(item.name);
    }
    await analyzeInputs();
    showError(unreadable.length ? `Can't read ${unreadable.join(", ")}. Check the permissions, and try again.` : "");
}

async function analyzeExample() {
    let log;
    showLoading("Downloading example.log…");
    try {
        log = await download("example.log", response => response.blob());
    } catch (error) {
        return showError(error.message, createButton("Try again", analyzeExample));
    }
    clearStatus();
    // The example is from another cluster, so it is never combined with the user's inputs.
    setChosenInputs([]);
    if (textArea) textArea.value = "";
    const content = await readItem(new File([log], "example.log"));
    (await loadAnalyzer()).analyze([makeInput("example.log", content, [])], openInSimulator);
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

/** Analyze the text area whenever the user stops typing. */
function handlePastedText() {
    let timer;
    textArea.addEventListener("input", () => {
        loadAnalyzer(); // Start loading immediately, because that takes a second or two.
        clearTimeout(timer);
        timer = setTimeout(analyzeInputs, 500);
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
    handleFileInput();
    if (textArea) handlePastedText();
    document.getElementById("example")?.addEventListener("click", analyzeExample);

    // Preload the simulator while the pointer rests on the start button.
    const startButton = document.getElementById("start");
    startButton?.addEventListener("pointerenter", () => {
        setTimeout(() => startButton.matches(":hover") && loadApp(parseLink(startButton.hash)), 200);
    });

    route();
    const [, sharedChart] = location.hash.match(/^#outage=([\w=-]+)/) ?? [];
    if (sharedChart) loadAnalyzer().then(({ showSharedChart }) => showSharedChart(sharedChart));
}
