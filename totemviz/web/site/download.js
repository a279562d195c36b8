// Downloads a file of the release, in a page or in a worker, and names that file if the download fails.

export class DownloadError extends Error {
    constructor(what) {
        super(`Can't download ${what}. Check your network connection, or reload the page.`);
    }
}

export const getFileUrl = name => new URL(name, import.meta.url).href;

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
