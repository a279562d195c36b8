// Reads an admin's files and says what happened (reports.py): a worker of its own, sooner there than one with a screen.
import { startPython } from "./python.js";

const started = startPython("reports", { TOTEMVIZ_PAGE: new URL("../", import.meta.url).href });

/** `{ explained: files }`, each { name, content }, or a text as it was pasted; `{ shared: [{ name }] }`, out of a link. */
onmessage = async ({ data }) => {
    const [[question, files]] = Object.entries(data);
    let answer;
    try {
        const python = await started;
        const names = files.map(({ name, content }) => {
            if (content) python.FS.writeFile(name, new Uint8Array(content));
            return name;
        });
        answer = JSON.parse(python.pyimport("totemviz.web.report")[question](python.toPy(names)));
        for (const { name, content } of files) if (content) python.FS.unlink(name);
    } catch (error) {
        answer = { refused: `That failed: ${String(error.message ?? error).trim().split("\n").at(-1)}` };
    }
    postMessage(answer);
};
