// A service worker: the next visit needs no network. It keeps a release as a whole, then none before it. A page is asked for
// anew and says which release it wants; what is in the folder of one never changes, so it comes from what is kept.
const FILES = []; // which the build names
const NAME = `${registration.scope}RELEASE`;
const kept = request => caches.match(request, { ignoreSearch: true });
let reached = true; // the host gave the last page

/** From the host; what is kept if that is late, fails or does not have it any more. */
async function newest(request) {
    const asked = fetch(request, { cache: "no-cache" });
    const late = new Promise(wait => setTimeout(wait, 3000));
    const answer = await Promise.race([asked, late]).catch(() => {});
    reached = Boolean(answer?.ok);
    return reached ? answer : ((await kept(request)) ?? asked);
}

async function keep() {
    await (await caches.open(NAME)).addAll(FILES);
    for (const name of await caches.keys()) {
        if (name !== NAME && name.startsWith(`${registration.scope}totemviz-`)) await caches.delete(name);
    }
    await skipWaiting();
}

addEventListener("install", event => event.waitUntil(keep()));

addEventListener("fetch", event => {
    const { mode, url } = event.request;
    // The browser keeps what it compiled, but only if it fetches it itself: a quarter of the start.
    const compiled = url.endsWith(".wasm") && reached && navigator.onLine;
    if (mode === "navigate") event.respondWith(newest(event.request));
    else if (/\/totemviz-[0-9a-f]{12}\/[^/]+$/.test(url) && !compiled)
        event.respondWith(kept(event.request).then(response => response ?? fetch(event.request)));
});
