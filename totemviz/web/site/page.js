// The script of every page. It loads the simulator and the log analyzer only when they are needed.
const { body } = document;
let app; // A promise for the simulator, which is set when it starts to load.
const chosen = document.getElementById("chosen"); // Only the log analyzer's page has a list of files.
const chosenFiles = new Map();

function showStatus(text) {
    Object.assign(document.getElementById("status"), { textContent: text, className: text && "loading" });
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

async function openInSimulator(files) {
    if (!parseCommand(location.hash)) history.pushState(null, "", "#play");
    showLoadingStatus();
    (await loadApp("#play")).show(location.hash, { files });
}

/** Add files to the list, and return the full list. A file replaces an earlier one with the same name. */
function chooseFiles(files) {
    if (!chosen) return files;
    for (const file of files) chosenFiles.set(file.name, file);
    chosen.querySelector("span").textContent = `Files: ${[...chosenFiles.keys()].join(", ")}`;
    chosen.hidden = false;
    return [...chosenFiles.values()];
}

function removeFiles() {
    chosenFiles.clear();
    chosen.hidden = true;
    document.getElementById("report").textContent = "";
}

/** Analyze the files that the user has dropped or selected. Captures and saved runs open in the simulator. */
async function openFiles(fileList) {
    const reads = [...fileList].map(async file => ({ name: file.name, content: await file.arrayBuffer() }));
    if (parseCommand(location.hash)) {
        // The report is part of the static page. The browser's Back button returns to the simulator.
        history.pushState(null, "", location.pathname);
        await route();
    }
    const files = chooseFiles(await Promise.all(reads));
    (await loadAnalyzer()).analyze(files, openInSimulator);
}

async function analyzeExample() {
    const response = await fetch(new URL("example.log", import.meta.url)).catch(() => null);
    if (!response?.ok) return showStatus("The example couldn't be downloaded. Reload the page to try again.");
    removeFiles(); // The example is from another cluster, so it is never combined with the user's files.
    (await loadAnalyzer()).analyze([{ name: "example.log", content: await response.arrayBuffer() }], openInSimulator);
}

function handleFileInput() {
    addEventListener("change", ({ target }) => {
        if (target.type !== "file" || !target.files.length) return;
        openFiles(target.files);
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
        if (event.dataTransfer.files.length) openFiles(event.dataTransfer.files);
    });
}

/** Analyze the text area whenever the user stops typing. */
function handlePastedText(textArea) {
    let timer;
    textArea.addEventListener("input", () => {
        const analyzer = loadAnalyzer(); // Start loading immediately, because that takes a second or two.
        clearTimeout(timer);
        timer = setTimeout(async () => {
            const text = textArea.value.trim();
            // Python treats a name that ends with a line break as literal text.
            if (text) (await analyzer).analyze([{ name: `${text}\n` }], openInSimulator);
        }, 500);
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
    const textArea = document.getElementById("pasted");
    if (textArea) handlePastedText(textArea);
    chosen?.querySelector("button").addEventListener("click", removeFiles);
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
