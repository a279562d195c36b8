// Into the clipboard, as text and as HTML, which forums take. navigator.clipboard is missing in pages from http://.
export async function copy(text, html = "") {
    const put = event => {
        event.clipboardData.setData("text/plain", text);
        if (html) event.clipboardData.setData("text/html", html);
        event.preventDefault();
        event.stopImmediatePropagation();
    };
    addEventListener("copy", put, true);
    const copied = document.execCommand("copy");
    removeEventListener("copy", put, true);
    return copied || navigator.clipboard?.writeText(text);
}
