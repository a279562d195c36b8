// What this tab remembers, so that a reload, Back, and the header's links return to the same place.
//
// An entry in the browser's history can have a record of one of two kinds:
// - "simulator": { hash, bookmark, inputs }. The bookmark comes from totemviz/web/bookmarks.
// - "report": { inputs, pastedId }, from which the log analyzer makes its report again.
//
// The records and the visitor's files are in the session storage, which the browser discards with the tab. The history
// has only the ID of a record, and a record has only the { id, name } of an input.
const PREFIX = "totemviz-tab-";
const INPUT_PREFIX = "input-";
const MAX_STORED_CHARS = 5e6; // Browsers allow about this much, so a longer value mustn't displace the others.
const MAX_INPUT_BYTES = 200e6; // Larger inputs won't fit even if they compress well.

const unstored = new Map(); // The values that the storage has refused, which last until the page is left.
const loadedInputs = new Map();
const offeredIds = new Set(); // The inputs that have been offered to the storage, which needn't be packed again.

export const createId = () => crypto.getRandomValues(new BigUint64Array(1))[0].toString(36);

function read(key) {
    try {
        return unstored.get(key) ?? JSON.parse(sessionStorage.getItem(PREFIX + key)) ?? undefined;
    } catch {
        return undefined; // Storage is blocked.
    }
}

/** Store a value, or remove it if it is undefined. Return whether that worked. An older value never stays behind. */
function store(key, value) {
    try {
        sessionStorage.removeItem(PREFIX + key);
        if (value !== undefined) sessionStorage.setItem(PREFIX + key, JSON.stringify(value));
        return true;
    } catch {
        return false; // Storage is full or blocked.
    }
}

/** Store a value as `store` does, but if necessary, remove the stored inputs whose IDs aren't in `neededIds`. */
function storeWithRoom(key, value, neededIds) {
    if (store(key, value)) return true;
    if (JSON.stringify(value ?? null).length > MAX_STORED_CHARS) return false;
    const storedIds = read("inputs") ?? [];
    for (const id of storedIds) if (!neededIds.includes(id)) store(INPUT_PREFIX + id, undefined);
    return store(key, value);
}

/** Return the ID of the record of the current history entry, or undefined if it has none of this kind. */
export const getEntryId = kind => history.state?.[kind];

/** Return the ID of the record that the header's link returns to, if any. */
export const getLatestId = kind => read(`latest-${kind}`);

export const getRecord = id => read(`record-${id}`);

function write(key, value, neededIds = []) {
    if (storeWithRoom(key, value, neededIds)) unstored.delete(key);
    else unstored.set(key, value);
}

export const setLatestId = (kind, id) => write(`latest-${kind}`, id);

export const saveRecord = (id, record) => write(`record-${id}`, record, record.inputs?.map(input => input.id));

// Inputs

const transform = (content, stream) => new Response(new Blob([content]).stream().pipeThrough(stream)).arrayBuffer();

async function pack(content) {
    const bytes = new Uint8Array(await transform(content, new CompressionStream("gzip")));
    const chunks = [];
    for (let start = 0; start < bytes.length; start += 8192) chunks.push(String.fromCharCode(...bytes.subarray(start, start + 8192)));
    return btoa(chunks.join(""));
}

const unpack = text => transform(Uint8Array.from(atob(text), character => character.charCodeAt(0)), new DecompressionStream("gzip"));

const mapContents = async (input, convert) => ({
    ...input,
    files: await Promise.all(input.files.map(async file => ({ ...file, content: await convert(file.content) }))),
});

/** Keep inputs from inputs.js until the page is left, and return the { id, name } of each for a record. */
export function keepInputs(inputs) {
    for (const input of inputs) loadedInputs.set((input.id ??= createId()), input);
    return inputs.map(({ id, name }) => ({ id, name }));
}

/**
 * Start to store inputs, so that they outlast the page. They must contain no key, because a browser can write them to disk.
 * To make room, this can remove the stored inputs that aren't among the `needed` ones.
 */
export function storeInputs(inputs, needed = inputs) {
    const neededIds = keepInputs(needed).map(({ id }) => id);
    for (const input of inputs.filter(({ id }) => !offeredIds.has(id))) {
        offeredIds.add(input.id);
        if (input.files.reduce((sum, file) => sum + file.content.byteLength, 0) > MAX_INPUT_BYTES) continue;
        mapContents(input, pack).then(packed => {
            const isForgotten = !loadedInputs.has(input.id);
            if (isForgotten || !storeWithRoom(INPUT_PREFIX + input.id, packed, neededIds)) return;
            write("inputs", [...(read("inputs") ?? []), input.id], neededIds);
        });
    }
}

export function forgetInput({ id }) {
    loadedInputs.delete(id);
    store(INPUT_PREFIX + id, undefined);
}

/** Return the input that a record refers to, or undefined if it wasn't stored, or has been removed. */
export async function loadInput({ id }) {
    const packed = loadedInputs.has(id) ? undefined : read(INPUT_PREFIX + id);
    if (packed) {
        offeredIds.add(id);
        loadedInputs.set(id, await mapContents(packed, unpack));
    }
    return loadedInputs.get(id);
}
