// The bar at the edge of the page, which says what is loading or what has failed.
const bar = document.getElementById("status");

export function showLoading(text) {
    Object.assign(bar, { textContent: text, className: "loading" });
}

export function showSimulatorLoading() {
    showLoading(`Loading the simulator. The first visit downloads about ${document.body.dataset.simulatorMb} MB.`);
}

/** Show a message and any buttons after it. */
export function showError(text, ...buttons) {
    Object.assign(bar, { textContent: text, className: "" });
    bar.append(...buttons);
}

export const clearStatus = () => showError("");

export const createButton = (textContent, onclick) => Object.assign(document.createElement("button"), { textContent, onclick });

/** Show an error that only a reload can fix. A browser doesn't request a module again after it has failed. */
export const showFatalError = text => showError(text, createButton("Try again", () => location.reload()));

/** Show the download that Python is waiting for (see python.js). */
export function showAwaitedDownload({ name, error }) {
    if (error) showError(`${error} Trying again…`, createButton("Reload the page", () => location.reload()));
    else showLoading(`Downloading ${name}…`);
}
