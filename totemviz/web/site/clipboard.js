/**
 * Copy text to the clipboard, optionally with an HTML version for rich-text editors.
 * This tries execCommand first, because navigator.clipboard isn't available on pages without HTTPS.
 */
export async function copyToClipboard(text, html = "") {
    const onCopy = event => {
        event.clipboardData.setData("text/plain", text);
        if (html) event.clipboardData.setData("text/html", html);
        event.preventDefault();
        event.stopImmediatePropagation();
    };
    addEventListener("copy", onCopy, true);
    const isCopied = document.execCommand("copy");
    removeEventListener("copy", onCopy, true);
    return isCopied || navigator.clipboard?.writeText(text);
}
