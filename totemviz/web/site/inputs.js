// Collects the user's files, folders, and pasted text as named inputs. Only Python looks at their content.
// An input is { name, isFolder, files: [{ path, content, modifiedMs }] }, and each path starts with the name.

const callWithPromise = (object, method) => new Promise((resolve, reject) => object[method](resolve, reject));

/** Read a File or a FileSystemEntry. Return { isFolder, files }, with paths that are relative to the item. */
export async function readItem(item) {
    if (!item.isDirectory) {
        const file = item.isFile ? await callWithPromise(item, "file") : item;
        return { isFolder: false, files: [{ path: "", content: await file.arrayBuffer(), modifiedMs: file.lastModified }] };
    }
    const files = [];
    const reader = item.createReader();
    let entries;
    while ((entries = await callWithPromise(reader, "readEntries")).length) {
        for (const entry of entries) files.push(...prefixPaths(`/${entry.name}`, (await readItem(entry)).files));
    }
    return { isFolder: true, files };
}

const prefixPaths = (prefix, files) => files.map(file => ({ ...file, path: prefix + file.path }));

/** Name the result of `readItem`. If one of the `others` has that name, a number is added, as in "syslog (2).gz". */
export function makeInput(wantedName, { isFolder, files }, others) {
    let name = wantedName;
    for (let number = 2; others.some(other => other.name === name); number++) {
        name = wantedName.replace(/^.[^.]*/, stem => `${stem} (${number})`);
    }
    return { name, isFolder, files: prefixPaths(name, files) };
}

export function makeTextInput(text, others) {
    const file = { path: "", content: new TextEncoder().encode(text).buffer, modifiedMs: Date.now() };
    return makeInput("pasted text", { isFolder: false, files: [file] }, others);
}
