// Downloads a file of the release, in a page or in a worker, and names that file if the download fails.

export class DownloadError extends Error {
    constructor(what) {
        super(`Can't download ${what}. Check your network connection, or reload the page.`);
    }
}

export const getFileUrl = name => new URL(name, import.meta.url).href;

/** Import a module. The browser doesn't say which of its files has failed, so `title` names them all. */
export const importScripts = (path, title) => import(path).catch(() => Promise.reject(new DownloadError(title)));

/** Return what `read` makes of the file's response. A connection can also break while `read` is running. */
export async function download(name, read) {
    try {
        const response = await fetch(getFileUrl(name));
        if (!response.ok) throw new Error(`HTTP status ${response.status}`);
        return await read(response);
    } catch (cause) {
        throw Object.assign(new DownloadError(name), { cause });
    }
}
