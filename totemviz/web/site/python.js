// Python in a worker, with its packages out of a pack (packing.py) instead of a disk.
import "./pyodide.asm.js"; // which that one would ask for late
import { loadPyodide } from "./pyodide.js";

let FS, python;

/** `tell` hears which part has come. */
export async function fetchPack(name, tell = () => {}) {
    const response = await fetch(new URL(`${name}.pack`, import.meta.url));
    if (!response.ok) throw new Error(`${response.url}: ${response.status}`);
    const size = Number(response.headers.get("content-length")) || Infinity; // which not every host tells
    let come = 0;
    const counted = new TransformStream({
        transform(part, next) {
            tell((come += part.length) / size);
            next.enqueue(part);
        },
    });
    return new Response(response.body.pipeThrough(counted).pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
}

/** Write the files of a pack where they belong, and say how many; packing.py has the format. */
export function unpack(buffer) {
    let at = 4 + new DataView(buffer).getUint32(0, true);
    const sizes = JSON.parse(new TextDecoder().decode(new Uint8Array(buffer, 4, at - 4)));
    for (const [path, size] of Object.entries(sizes)) {
        FS.mkdirTree(path.slice(0, path.lastIndexOf("/")));
        FS.writeFile(path, new Uint8Array(buffer, at, size), { canOwn: true });
        at += size;
    }
    return Object.keys(sizes).length;
}

/** A module is imported that is not here yet: Python waits. gzip itself may be one; zlib is part of Python. */
function fetchNow(name) {
    const request = new XMLHttpRequest();
    request.open("GET", new URL(`${name}.pack`, import.meta.url), false);
    request.responseType = "arraybuffer";
    request.send();
    const bytes = python.pyimport("zlib").decompress(python.toPy(request.response), 31).toJs();
    unpack(bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.byteLength));
}

/** Python that has what is in `pack`, and fetches other modules when they are imported; `prepare` fills its disk before. */
export async function startPython(pack, env = {}, prepare = () => {}) {
    let count, told = 0;
    const tell = share => {
        if (share > told + 0.01) postMessage({ loaded: (told = share) });
    };
    const packed = fetchPack(pack, share => tell(share / 2)); // one half of the start; the other is to import it
    python = await loadPyodide({
        stdLibURL: new URL("empty.zip", import.meta.url).href,
        env: { PYTHONPATH: "/lib/python3.14:/program", ...env },
        async fsInit(files) {
            FS = files;
            await prepare(files);
            count = unpack(await packed);
        },
    });
    python.pyimport("totemviz.web.bundler").latecomers(fetchNow, imported => tell(0.5 + imported / count / 2));
    return python;
}
