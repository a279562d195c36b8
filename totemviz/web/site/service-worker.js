// Caches the simulator in advance, and the other files of its release when they are used, so that they work offline.
// Pages come from the network if possible. Files in a release directory never change, so they come from the cache.
const OFFLINE_FILES = []; // build.py fills in this list and the name of the release.
const CACHE_NAME = `${registration.scope}RELEASE`;
const NETWORK_TIMEOUT_MS = 3000;

const readCache = request => caches.match(request, { ignoreSearch: true });
let isServerReachable = true; // Whether the last page came from the network.

/** Fetch a page from the network, and fall back to the cache if that is slow or fails. */
async function fetchPage(request) {
    const download = fetch(request, { cache: "no-cache" });
    const timeout = new Promise(resolve => setTimeout(resolve, NETWORK_TIMEOUT_MS));
    const response = await Promise.race([download, timeout]).catch(() => {});
    isServerReachable = Boolean(response?.ok);
    return isServerReachable ? response : ((await readCache(request)) ?? download);
}

/** Fetch a file of a release from the cache, or else from the network and into the cache. */
async function fetchReleaseFile(request) {
    const cached = await readCache(request);
    if (cached) return cached;
    const response = await fetch(request);
    const copy = response.clone();
    if (response.ok) caches.open(CACHE_NAME).then(cache => cache.put(request, copy));
    return response;
}

/** Cache this release, and then delete the caches of earlier releases. */
async function install() {
    await (await caches.open(CACHE_NAME)).addAll(OFFLINE_FILES);
    for (const name of await caches.keys()) {
        if (name !== CACHE_NAME && name.startsWith(`${registration.scope}totemviz-`)) await caches.delete(name);
    }
    await skipWaiting();
}

addEventListener("install", event => event.waitUntil(install()));

addEventListener("fetch", event => {
    const { mode, url } = event.request;
    const isReleaseFile = /\/totemviz-[0-9a-f]{12}\/[^/]+$/.test(url);
    // The browser caches compiled WebAssembly only if it fetches the file itself. That saves 25% of the startup time.
    const bypassCache = url.endsWith(".wasm") && isServerReachable && navigator.onLine;
    if (mode === "navigate") {
        event.respondWith(fetchPage(event.request));
    } else if (isReleaseFile && !bypassCache) {
        event.respondWith(fetchReleaseFile(event.request));
    }
});
