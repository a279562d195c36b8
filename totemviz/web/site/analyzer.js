// The log analyzer's user interface, which shows the reports from analyzer-worker.js.
import { copyToClipboard } from "./clipboard.js";
import { DownloadError, getFileUrl } from "./download.js";
import { clearStatus, createButton, showAwaitedDownload } from "./status.js";

const COPY_HTML = `<p><button id="copy">Copy report and link</button> Both include host names and addresses.</p>`;
const OPEN_HTML = `<p><button id="open-logs">Open in the simulator</button></p>`;
const ADD_KEY_HTML = `<p><label>Add the key: <input id="add-key" type="file"></label></p>`;
const GO_BACK_HTML = `<p>This isn't about your files or text. <button id="own-report">Show my report</button></p>`;

const byId = id => document.getElementById(id);
const section = byId("report");
const pendingReplies = []; // The worker replies in the order of the requests.
let isWorkerReady = false;
let latestRequest;
let charts; // The timeline of the current report, by color scheme.

const stylesheet = getFileUrl("analyzer.css");
document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href: stylesheet }));

new MutationObserver(drawChart).observe(document.documentElement, { attributeFilter: ["data-color-scheme"] });

let worker = startWorker(); // This is undefined after a failed download, so that the next request starts another one.

function startWorker() {
    // A worker inherits the page's content security policy only if it is started from a blob.
    const bootstrap = `import ${JSON.stringify(getFileUrl("analyzer-worker.js"))};`;
    const url = URL.createObjectURL(new Blob([bootstrap], { type: "text/javascript" }));
    const onerror = () => stopWorker(new DownloadError("the log analyzer's scripts").message);
    return Object.assign(new Worker(url, { type: "module" }), { onmessage: handleMessage, onerror });
}

function stopWorker(error) {
    worker?.terminate();
    worker = undefined;
    for (const resolve of pendingReplies.splice(0)) resolve({ error, canRetry: true });
}

function handleMessage({ data }) {
    if (data.progress) return document.documentElement.style.setProperty("--loaded", data.progress);
    if (data.downloadError) return stopWorker(data.downloadError);
    if ("awaitedDownload" in data) return data.awaitedDownload ? showAwaitedDownload(data.awaitedDownload) : clearStatus();
    isWorkerReady = true;
    pendingReplies.shift()(data);
}

function drawChart() {
    const figure = section.querySelector("figure");
    if (figure) figure.innerHTML = charts[document.documentElement.dataset.colorScheme] ?? charts.dark;
}

/** Send a request to the worker and show the result. Return the result, or {} if a newer request has replaced it. */
async function showResult(request, { shouldScroll = true, goBack } = {}) {
    const loading = `Loading the log analyzer. The first visit downloads about ${document.body.dataset.analyzerMb} MB.`;
    section.textContent = isWorkerReady ? "Analyzing…" : loading;
    section.className = "loading";
    // The user might still be typing, so the text area must stay in view. The report starts directly below it.
    const textArea = byId("pasted");
    const isTyping = document.activeElement === textArea;
    if (shouldScroll) section.scrollIntoView({ block: isTyping ? "nearest" : "center" });
    latestRequest = request;
    const result = await new Promise(resolve => {
        pendingReplies.push(resolve);
        (worker ??= startWorker()).postMessage(request);
    });
    if (request !== latestRequest) return {};
    section.className = "";
    section.textContent = result.error ?? "";
    if (result.canRetry) {
        await new Promise(resolve => section.append(" ", createButton("Try again", resolve)));
        return showResult(request, { goBack });
    }
    if (result.headline) {
        charts = result.charts;
        const figure = charts && `<figure tabindex="0"></figure>`; // The keyboard can scroll it.
        const extras = [result.needsKey && ADD_KEY_HTML, figure, result.post && COPY_HTML, result.canSimulate && OPEN_HTML];
        section.innerHTML = result.headline + extras.filter(Boolean).join("") + (result.details ?? "");
        drawChart();
    }
    if (goBack) {
        section.insertAdjacentHTML("afterbegin", GO_BACK_HTML);
        byId("own-report").onclick = () => goBack();
    }
    if (result.headline && shouldScroll) (isTyping ? textArea : section).scrollIntoView();
    return result;
}

function clearReport() {
    latestRequest = undefined; // This discards the reply to a running analysis.
    section.className = "";
    section.textContent = "";
}

/**
 * Show the report for the inputs, and return the result of `analyze_files` in log_analyzer.py.
 * The options are `addedNames` for that function, `shouldScroll`, and `goBack`, which shows the visitor's own report.
 */
export async function analyze(inputs, openInSimulator, options = {}) {
    if (!inputs.length) {
        clearReport();
        return {};
    }
    const result = await showResult({ inputs, addedNames: options.addedNames ?? [] }, options);
    if (result.canSimulate) byId("open-logs").onclick = () => openInSimulator(inputs);
    if (result.post) {
        byId("copy").onclick = async () => {
            await copyToClipboard(...result.post);
            byId("copy").textContent = "Copied";
        };
    }
    return result;
}

/** Show the timeline that is encoded in a shared link. */
export const showSharedChart = (sharedChart, options) => showResult({ sharedChart }, options);
