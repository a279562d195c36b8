// Writes the packs of a page: node rehearse.mjs RUNTIME LIBRARY PROGRAM OUT. What they are, packing.py tells.
import { pathToFileURL } from "node:url";

const [runtime, library, program, out] = process.argv.slice(2);
let printed = "", last = 0;

function terminal(bytes) {
    printed += new TextDecoder().decode(bytes);
    last = performance.now();
    return bytes.length;
}

try {
    const { loadPyodide } = await import(pathToFileURL(`${runtime}/pyodide.mjs`));
    const python = await loadPyodide({
        indexURL: runtime,
        stdLibURL: `${runtime}/empty.zip`,
        env: { PYTHONPATH: "/lib/python3.14:/program", TEXTUAL_DRIVER: "totemviz.web.driver:PageDriver" },
        async fsInit(FS) {
            for (const [path, root] of [["/lib/python3.14", library], ["/program", program], ["/out", out]]) {
                FS.mkdirTree(path);
                FS.mount(FS.filesystems.NODEFS, { root }, path);
            }
        },
    });
    python.setStdin({ stdin: () => null, isatty: true });
    python.setStdout({ write: terminal, isatty: true });
    const packing = python.pyimport("totemviz.web.bundler");
    const reports = packing.prepare();
    python.pyimport("totemviz.cli").command_in_page(python.toPy(["lesson", "rebooted"]), []);
    while (!printed.includes("]7378;") || performance.now() - last < 1000) await new Promise(wait => setTimeout(wait, 100));
    packing.write_packs("/out", reports);
} catch (error) {
    console.error(printed, error.stack);
    process.exit(1);
}
process.exit(0);
