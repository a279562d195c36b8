// What the program writes into one folder, kept in the browser for the next visit. Two tabs take nothing from each other:
// each stores what it wrote and forgets what it deleted, whatever else is there.
const STORE = "files";

const result = request =>
    new Promise((done, failed) => {
        request.onsuccess = () => done(request.result);
        request.onerror = () => failed(request.error);
    });

/** Put the files back where they were. Gives what is to be called now and then, to keep what is new; says which it has. */
export async function keepFolder(FS, folder, tell) {
    const opening = indexedDB.open("totemviz");
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    const database = await result(opening);
    const kept = mode => database.transaction(STORE, mode).objectStore(STORE);
    for (const { path, time, content } of await result(kept("readonly").getAll())) {
        FS.mkdirTree(path.slice(0, path.lastIndexOf("/")));
        FS.writeFile(path, content);
        FS.utime(path, time, time);
        tell(path);
    }
    let before = new Map(filesIn(FS, folder));
    return () => {
        const now = new Map(filesIn(FS, folder));
        for (const [path, time] of now) {
            if (before.get(path) === time) continue;
            kept("readwrite").put({ path, time, content: FS.readFile(path) }, path);
            tell(path);
        }
        for (const path of before.keys()) if (!now.has(path)) kept("readwrite").delete(path);
        before = now;
    };
}

function* filesIn(FS, folder) {
    for (const name of FS.readdir(folder)) {
        const path = `${folder}/${name}`;
        const { mode, mtime } = FS.stat(path);
        if (FS.isFile(mode)) yield [path, mtime.getTime()];
        else if (!name.startsWith(".")) yield* filesIn(FS, path);
    }
}
