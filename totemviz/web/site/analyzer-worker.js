// Runs the log analyzer (log_analyzer.py). It has its own worker and bundle, so it starts faster than the simulator.
import { installCipher } from "./cipher.js";
import { DownloadError } from "./download.js";
import { inputNames, startPython, writeInputs } from "./python.js";

const pythonReady = startPython("analyzer", { TOTEMVIZ_PAGE: new URL("../", import.meta.url).href });

function analyzeInputs(python, inputs, addedNames) {
    writeInputs(inputs);
    installCipher(python);
    return python.pyimport("totemviz.web.log_analyzer").analyze_files(python.toPy(inputNames), python.toPy(addedNames));
}

onmessage = async ({ data: { inputs, addedNames, sharedChart } }) => {
    try {
        const python = await pythonReady;
        const json = inputs
            ? analyzeInputs(python, inputs, addedNames)
            : python.pyimport("totemviz.web.log_analyzer").render_shared_timeline_picture(sharedChart);
        postMessage(JSON.parse(json));
    } catch (error) {
        if (error instanceof DownloadError) return postMessage({ downloadError: error.message });
        const lastLine = String(error.message ?? error).trim().split("\n").at(-1);
        postMessage({ error: `The analysis failed: ${lastLine}` });
    }
};
