// Stores a directory of Python's file system in IndexedDB, so that it survives a reload.
// Each tab writes only its own changes, so two tabs don't overwrite each other's files.
const STORE_NAME = "files";

const toPromise = request =>
    new Promise((resolve, reject) => {
        request.onsuccess = () => resolve(request.result);
        request.onerror = () => reject(request.error);
    });

/**
 * Restore the stored files, and return a function that saves all changes since its previous call.
 * `onFile` receives the path of each file that is restored or saved.
 */
export async function persistDirectory(FS, directory, onFile) {
    const openRequest = indexedDB.open("totemviz");
    openRequest.onupgradeneeded = () => openRequest.result.createObjectStore(STORE_NAME);
    const database = await toPromise(openRequest);
    const openStore = mode => database.transaction(STORE_NAME, mode).objectStore(STORE_NAME);
    for (const { path, time, content } of await toPromise(openStore("readonly").getAll())) {
        FS.mkdirTree(path.slice(0, path.lastIndexOf("/")));
        FS.writeFile(path, content);
        FS.utime(path, time, time);
        onFile(path);
    }
    let savedTimes = new Map(listFiles(FS, directory));
    return () => {
        const currentTimes = new Map(listFiles(FS, directory));
        for (const [path, time] of currentTimes) {
            if (savedTimes.get(path) === time) continue;
            openStore("readwrite").put({ path, time, content: FS.readFile(path) }, path);
            onFile(path);
        }
        for (const path of savedTimes.keys()) if (!currentTimes.has(path)) openStore("readwrite").delete(path);
        savedTimes = currentTimes;
    };
}

/** Yield [path, modification time in milliseconds] for each file below a directory. */
function* listFiles(FS, directory) {
    for (const name of FS.readdir(directory)) {
        const path = `${directory}/${name}`;
        const { mode, mtime } = FS.stat(path);
        if (FS.isFile(mode)) yield [path, mtime.getTime()];
        else if (!name.startsWith(".")) yield* listFiles(FS, path);
    }
}
