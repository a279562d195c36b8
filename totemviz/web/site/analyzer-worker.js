// Runs the log analyzer (log_analyzer.py). It has its own worker and bundle, so it starts faster than the simulator.
import { startPython } from "./python.js";

const pythonReady = startPython("analyzer", { TOTEMVIZ_PAGE: new URL("../", import.meta.url).href });

/** Analyze files of the form { name, content }. If there is no content, the name is the text to analyze. */
function analyzeFiles(python, files, prefersLight) {
    const uploads = files.filter(({ content }) => content);
    for (const { name, content } of uploads) python.FS.writeFile(name, new Uint8Array(content));
    try {
        const names = python.toPy(files.map(({ name }) => name));
        return python.pyimport("totemviz.web.log_analyzer").analyze_files(names, prefersLight);
    } finally {
        for (const { name } of uploads) python.FS.unlink(name);
    }
}

onmessage = async ({ data: { files, prefersLight, sharedChart } }) => {
    try {
        const python = await pythonReady;
        const json = files
            ? analyzeFiles(python, files, prefersLight)
            : python.pyimport("totemviz.web.log_analyzer").render_shared_timeline_picture(sharedChart);
        postMessage(JSON.parse(json));
    } catch (error) {
        const lastLine = String(error.message ?? error).trim().split("\n").at(-1);
        postMessage({ error: `The analysis failed: ${lastLine}` });
    }
};
