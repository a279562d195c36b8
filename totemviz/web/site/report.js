// The visitor's files and pasted text, and which report the static page shows. analyzer.js is loaded to draw it.
import { download, importScripts } from "./download.js";
import { makeInput, makeTextInput, readItem } from "./inputs.js";
import { clearStatus, createButton, showError, showLoading } from "./status.js";
import * as tab from "./tab.js";

const EXAMPLE_HASH = "#example-report";
const TYPING_PAUSE_MS = 500;

const list = document.getElementById("chosen");
const textArea = document.getElementById("pasted"); // Only the log analyzer's own page has this.
let analyzer; // The log analyzer's module, once it has loaded.
let openInSimulator;
let recordId; // The record of `chosen` and `pasted`, or undefined until there is something to keep.
let chosen = [];
let pasted; // The input with the text of the text area, if that isn't blank.
let shownKey; // What the report is about, so that returning to it doesn't repeat the analysis.
let typingTimer;

const listInputs = () => (pasted ? [...chosen, pasted] : chosen);
const listIds = inputs => inputs.map(({ id }) => id).join();

async function loadAnalyzer() {
    if (!analyzer) {
        showLoading(`Loading the log analyzer. The first visit downloads about ${document.body.dataset.analyzerMb} MB.`);
        analyzer = await importScripts("./analyzer.js", "the log analyzer's scripts");
        clearStatus();
    }
    return analyzer;
}

/** List the chosen files and folders, each with a button that removes it. */
function drawList() {
    list.replaceChildren(...chosen.map(input => {
        const button = createButton("Remove", () => {
            tab.forgetInput(input);
            chosen = chosen.filter(other => other !== input);
            applyChange({ shouldScroll: false }); // The next button must not move away under the user's finger.
        });
        button.setAttribute("aria-label", `Remove ${input.name}`);
        const item = document.createElement("li");
        item.append(input.name, " ", button);
        return item;
    }));
}

function saveInputs() {
    recordId ??= tab.createId();
    tab.saveRecord(recordId, { inputs: tab.keepInputs(listInputs()), pastedId: pasted?.id });
    drawList();
}

/** Show the report on the visitor's inputs. For the result and the options, see `analyze` in analyzer.js. */
async function showOwnReport(options) {
    const inputs = listInputs();
    shownKey = listIds(inputs);
    if (!inputs.length && !analyzer) return {};
    const result = await (await loadAnalyzer()).analyze(inputs, openInSimulator, options);
    tab.storeInputs(inputs.filter(({ name }) => result.keylessNames?.includes(name)));
    return result;
}

/** Keep the inputs after a change, and analyze them. What the address has named until now stays in the history. */
function applyChange(options) {
    saveInputs();
    tab.setLatestId("report", recordId);
    history[location.hash ? "pushState" : "replaceState"]({ report: recordId }, "", location.pathname);
    return showOwnReport(options);
}

/**
 * Add the files or file system entries that the user has selected or dropped.
 * A file that has no report, such as a saved run, opens in the simulator instead, and the other inputs stay as they are.
 * If `isFromSimulator` is true, so does a capture that can be read.
 */
export async function addFiles(items, { isFromSimulator }) {
    const earlierReportId = tab.getLatestId("report");
    if (isFromSimulator) await loadInputs(undefined); // The visitor couldn't see the earlier inputs.
    const added = [];
    const unreadable = [];
    for (const item of items) {
        const content = await readItem(item).catch(() => undefined);
        if (content) added.push(makeInput(item.name, content, [...listInputs(), ...added]));
        else unreadable.push(item.name);
    }
    chosen = [...chosen, ...added];
    const result = await applyChange({ addedNames: added.map(({ name }) => name) });
    showError(unreadable.length ? `Can't read ${unreadable.join(", ")}. Check the permissions, and try again.` : "");
    if (!result.isForSimulator && !(isFromSimulator && result.hasCapture && result.canSimulate)) return;
    chosen = chosen.filter(input => !added.includes(input));
    saveInputs();
    if (!listInputs().length) tab.setLatestId("report", earlierReportId);
    openInSimulator(added, { replacesEntry: isFromSimulator });
}

async function readTextArea() {
    if (pasted) tab.forgetInput(pasted);
    pasted = textArea.value.trim() ? makeTextInput(textArea.value, chosen) : undefined;
    if (pasted) tab.storeInputs([pasted], listInputs()); // An authkey is binary, so this needn't wait for the analysis.
    const { isForSimulator } = await applyChange();
    if (isForSimulator) openInSimulator(listInputs());
}

/** Make the inputs of a record the current ones, and return the names of those that are gone. */
async function loadInputs(id) {
    const record = tab.getRecord(id) ?? { inputs: [] };
    const inputs = await Promise.all(record.inputs.map(tab.loadInput));
    const earlierPasted = pasted;
    recordId = id;
    pasted = inputs.find(input => textArea && input && input.id === record.pastedId);
    chosen = inputs.filter(input => input && input !== pasted);
    if (pasted !== earlierPasted) textArea.value = pasted ? new TextDecoder().decode(pasted.files[0].content) : "";
    drawList();
    return record.inputs.filter((_, index) => !inputs[index]).map(({ name }) => name);
}

/** Show the example, or the timeline from a shared link, and offer the way back to the visitor's own report. */
async function showOtherReport(hash, sharedChart) {
    shownKey = hash;
    const goBack = listInputs().length ? applyChange : undefined;
    if (sharedChart) return (await loadAnalyzer()).showSharedChart(sharedChart, { goBack });
    let log;
    showLoading("Downloading example.log…");
    try {
        log = await download("example.log", response => response.blob());
    } catch (error) {
        return showError(error.message, createButton("Try again", () => showOtherReport(hash)));
    }
    clearStatus();
    // The example is from another cluster, so it is never combined with the user's inputs.
    const example = makeInput("example.log", await readItem(new File([log], "example.log")), []);
    tab.storeInputs([example]);
    await loadAnalyzer();
    if (shownKey === hash) analyzer.analyze([example], openInSimulator, { goBack });
}

/** Show the report that belongs to the current entry of the browser's history, if any. */
export async function restoreReport() {
    const id = tab.getEntryId("report") ?? (textArea ? tab.getLatestId("report") : undefined);
    const goneNames = await loadInputs(id);
    if (id) history.replaceState({ report: id }, "");
    const { hash } = location;
    const [, sharedChart] = hash.match(/^#outage=([\w=-]+)/) ?? [];
    if (sharedChart || hash === EXAMPLE_HASH) {
        if (shownKey !== hash) await showOtherReport(hash, sharedChart);
        return;
    }
    if (listInputs().length) await loadAnalyzer(); // This clears the status bar, so it must precede any message.
    if (goneNames.length) showError(`This tab no longer has ${goneNames.join(", ")}. Add the missing files or text again.`);
    else if (id && !tab.getRecord(id)) showError("This tab no longer has your files. Add them again.");
    if (shownKey !== listIds(listInputs())) await showOwnReport();
}

/** Handle the text area and the example's button. `open` shows inputs in the simulator. */
export function setUpReport(open) {
    openInSimulator = open;
    textArea?.addEventListener("input", () => {
        loadAnalyzer(); // Start loading immediately, because that takes a second or two.
        clearTimeout(typingTimer);
        typingTimer = setTimeout(readTextArea, TYPING_PAUSE_MS);
    });
    document.getElementById("example")?.addEventListener("click", () => {
        if (location.hash !== EXAMPLE_HASH) history.pushState(history.state, "", EXAMPLE_HASH);
        showOtherReport(EXAMPLE_HASH);
    });
}
