// Starts Pyodide in a worker, and loads Python modules from the bundles that bundler.py describes.
import "./pyodide.asm.js"; // Pyodide would request this file much later.
import { download, DownloadError, getFileUrl } from "./download.js";
import { loadPyodide } from "./pyodide.js";

const GZIP_WBITS = 31; // This value makes zlib expect a gzip header.
const RETRY_DELAY_MS = 2000;
let FS, python;

/** The names of the user's files and folders in the working directory. */
export const inputNames = [];

/** Download and decompress a bundle. `onProgress` receives the downloaded fraction. */
export const fetchBundle = (name, onProgress = () => {}) => download(`${name}.bundle`, response => readBundle(response, onProgress));

function readBundle(response, onProgress) {
    const totalBytes = Number(response.headers.get("content-length")) || Infinity; // Not every server sends the length.
    let receivedBytes = 0;
    const counter = new TransformStream({
        transform(chunk, controller) {
            receivedBytes += chunk.length;
            onProgress(receivedBytes / totalBytes);
            controller.enqueue(chunk);
        },
    });
    return new Response(response.body.pipeThrough(counter).pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
}

/** Write the files of a bundle to Python's file system, and return the number of files. */
export function unpackBundle(buffer) {
    const indexLength = new DataView(buffer).getUint32(0, true);
    const sizes = JSON.parse(new TextDecoder().decode(new Uint8Array(buffer, 4, indexLength)));
    let offset = 4 + indexLength;
    for (const [path, size] of Object.entries(sizes)) {
        FS.mkdirTree(path.slice(0, path.lastIndexOf("/")));
        FS.writeFile(path, new Uint8Array(buffer, offset, size), { canOwn: true });
        offset += size;
    }
    return Object.keys(sizes).length;
}

/** Download and decompress a file synchronously, or return undefined if that fails. */
function fetchSync(name) {
    try {
        const request = new XMLHttpRequest();
        request.open("GET", getFileUrl(name), false);
        request.responseType = "arraybuffer";
        request.send();
        if (request.status !== 200) return undefined;
        // The gzip module might be in the missing bundle.
        const bytes = python.pyimport("zlib").decompress(python.toPy(request.response), GZIP_WBITS).toJs();
        return bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.byteLength);
    } catch {
        return undefined;
    }
}

/** Block the worker. Unlike a SharedArrayBuffer, this memory is available without special HTTP headers. */
function sleep(durationMs) {
    const { buffer } = new WebAssembly.Memory({ initial: 1, maximum: 1, shared: true });
    Atomics.wait(new Int32Array(buffer), 0, 0, durationMs);
}

/**
 * Load a bundle while Python waits, tell the page about it, and return whether that worked.
 * By default, this keeps trying, because a failed import would end the application in the middle of an action.
 */
export function loadBundleSync(bundleName, { shouldRetry = true } = {}) {
    const name = `${bundleName}.bundle`;
    postMessage({ awaitedDownload: { name } });
    let bundle = fetchSync(name);
    if (!bundle && shouldRetry) postMessage({ awaitedDownload: { name, error: new DownloadError(name).message } });
    while (!bundle && shouldRetry) {
        sleep(RETRY_DELAY_MS);
        bundle = fetchSync(name);
    }
    postMessage({ awaitedDownload: null });
    if (bundle) unpackBundle(bundle);
    return Boolean(bundle);
}

/** Return a promise that is rejected if Pyodide can't load its WebAssembly. Pyodide only logs that, and never starts. */
function watchWebAssembly() {
    const { instantiateStreaming, CompileError } = WebAssembly;
    return new Promise((_, reject) => {
        WebAssembly.instantiateStreaming = (...args) => {
            const instance = instantiateStreaming(...args);
            instance.catch(error => reject(error instanceof CompileError ? error : new DownloadError("pyodide.asm.wasm")));
            return instance;
        };
    });
}

function removeRecursively(path) {
    if (!FS.isDir(FS.stat(path).mode)) return FS.unlink(path);
    for (const name of FS.readdir(path)) if (name !== "." && name !== "..") removeRecursively(`${path}/${name}`);
    FS.rmdir(path);
}

/** Put the inputs that inputs.js has collected into the working directory, in place of the previous ones. */
export function writeInputs(inputs) {
    for (const name of inputNames.splice(0)) removeRecursively(name);
    for (const { name, isFolder, files } of inputs) {
        if (isFolder) FS.mkdir(name);
        for (const { path, content, modifiedMs } of files) {
            FS.mkdirTree(`${FS.cwd()}/${path}`.replace(/[^/]*$/, ""));
            FS.writeFile(path, new Uint8Array(content));
            FS.utime(path, modifiedMs, modifiedMs); // It supplies the year of log lines that have none.
        }
        inputNames.push(name);
    }
}

/** Start Python with the modules of one bundle. `prepareFileSystem` runs before the interpreter starts. */
export async function startPython(bundleName, env = {}, prepareFileSystem = () => {}) {
    let fileCount;
    let reportedProgress = 0;
    const reportProgress = progress => {
        if (progress <= reportedProgress + 0.01) return;
        reportedProgress = progress;
        postMessage({ progress });
    };
    // The download is the first half of the progress bar, and importing the modules is the second half.
    const bundle = fetchBundle(bundleName, fraction => reportProgress(fraction / 2));
    const lockFile = download("pyodide-lock.json", response => response.text());
    const webAssemblyFailure = watchWebAssembly();
    const pyodide = loadPyodide({
        lockFileContents: lockFile,
        stdLibURL: getFileUrl("empty.zip"),
        env: { PYTHONPATH: "/lib/python3.14:/app", ...env },
        async fsInit(fileSystem) {
            FS = fileSystem;
            await prepareFileSystem(fileSystem);
            fileCount = unpackBundle(await bundle);
        },
    });
    [python] = await Promise.race([Promise.all([pyodide, bundle, lockFile]), webAssemblyFailure]);
    const onImport = moduleCount => reportProgress(0.5 + moduleCount / fileCount / 2);
    python.pyimport("totemviz.web.bundler").install_bundle_finder(loadBundleSync, onImport);
    return python;
}
