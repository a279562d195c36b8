// The script of every page. It loads the simulator and the log analyzer only when they are needed.
import { makeInput, makeTextInput, readItem } from "./inputs.js";

const { body } = document;
let app; // A promise for the simulator, which is set when it starts to load.
// Only the log analyzer's page has a list of inputs and a text area.
const chosen = document.getElementById("chosen");
const textArea = document.getElementById("pasted");
let chosenInputs = [];

function showStatus(text) {
    Object.assign(document.getElementById("status"), { textContent: text, className: text && "loading" });
}

function showError(text) {
    Object.assign(document.getElementById("status"), { textContent: text, className: "" });
}

function showLoadingStatus() {
    showStatus(`Loading the simulator. The first visit downloads about ${body.dataset.simulatorMb} MB.`);
}

/**
 * Return the command-line arguments for a URL fragment, or undefined if it doesn't open the simulator.
 * For example, `#lesson=domino` is equivalent to `totemviz lesson domino`.
 */
function parseCommand(hash) {
    const [, name, argument] = hash.match(/^#(lesson|dial|stall|recording|run|play|resume)\b=?(.*)/) ?? [];
    const commands = { play: [], resume: ["--resume"], recording: ["replay", `--example=${argument}`] };
    return name && (commands[name] ?? [name, argument].filter(Boolean));
}

function loadApp(hash) {
    app ??= import("./app.js").then(({ start }) => start(hash, parseCommand(hash)));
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
        return await (await fetch(new URL(`preview-${name}.json`, import.meta.url))).json();
    } catch {
        return undefined; // The lesson works without it.
    }
}

const loadAnalyzer = () => import("./analyzer.js");

/** Show the simulator or the static page, depending on the URL. */
async function route() {
    const { hash } = location;
    const command = parseCommand(hash);
    if (command) {
        showLoadingStatus();
        const [simulator, preview] = await Promise.all([loadApp(hash), fetchPreview(hash)]);
        if (hash === location.hash) simulator.show(hash, { command }, preview);
    } else if (app) {
        showStatus("");
        (await app).hide();
    }
}

async function openInSimulator(inputs) {
    if (!parseCommand(location.hash)) history.pushState(null, "", "#play");
    showLoadingStatus();
    (await loadApp("#play")).show(location.hash, { inputs });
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
    const analyzer = await loadAnalyzer();
    const pasted = textArea?.value.trim() ? [makeTextInput(textArea.value, chosenInputs)] : [];
    analyzer.analyze([...chosenInputs, ...pasted], openInSimulator, options);
}

/** Add the files or file system entries that the user has selected or dropped. */
async function openFiles(items) {
    if (parseCommand(location.hash)) {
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
    showError(unreadable.length ? `Can't read ${unreadable.join(", ")}. Check the permissions, and try again.` : "");
    analyzeInputs();
}

async function analyzeExample() {
    const response = await fetch(new URL("example.log", import.meta.url)).catch(() => null);
    if (!response?.ok) return showStatus("The example couldn't be downloaded. Reload the page to try again.");
    // The example is from another cluster, so it is never combined with the user's inputs.
    setChosenInputs([]);
    if (textArea) textArea.value = "";
    const content = await readItem(new File([await response.blob()], "example.log"));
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
    showStatus("This site needs a recent browser with WebAssembly enabled. Update your browser, or try a different one.");
} else {
    addEventListener("popstate", route); // This also fires for links within the page.
    handleFileInput();
    if (textArea) handlePastedText();
    document.getElementById("example")?.addEventListener("click", analyzeExample);

    // Preload the simulator while the pointer rests on the start button.
    const startButton = document.getElementById("start");
    startButton?.addEventListener("pointerenter", () => {
        setTimeout(() => startButton.matches(":hover") && loadApp(startButton.hash), 200);
    });

    route();
    const [, sharedChart] = location.hash.match(/^#outage=([\w=-]+)/) ?? [];
    if (sharedChart) loadAnalyzer().then(({ showSharedChart }) => showSharedChart(sharedChart));
}
