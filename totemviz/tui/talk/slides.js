// Shows one slide at a time. The page has frames.js just before this script.

const root = document.documentElement;
const slides = [...document.querySelectorAll("section")];
const chapterLinks = [...document.querySelectorAll("nav a")];
const findSlide = hash => slides.findIndex(slide => `#${slide.id}` === hash);
const chapterStarts = chapterLinks.map(link => findSlide(link.hash));
const isNarrow = matchMedia("(max-width: 700px) and (orientation: portrait)");
const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const MIN_SWIPE_PX = 40;
let current = 0;
let swipeStart = null;

const FIT_STYLE = new CSSStyleSheet();
FIT_STYLE.replaceSync("svg { height: 100%; }");

/** Give a slide its picture. A variant is a theme and a size, such as "dark wide". */
function drawPicture(slide, variant) {
    const figure = slide.querySelector("figure");
    if (!figure || figure.dataset.variant === variant) return;
    figure.dataset.variant = variant;
    if (!figure.firstChild) figure.appendChild(document.createElement("div")).attachShadow({ mode: "open" });
    figure.firstChild.style.height = "100%";
    const picture = figure.firstChild.shadowRoot;
    picture.adoptedStyleSheets = [FRAME_STYLE, FIT_STYLE];
    const template = document.querySelector(`[data-picture="${figure.dataset.chapter} ${variant}"]`);
    picture.replaceChildren(template.content.cloneNode(true));
    showFrame(picture, Number(figure.dataset.frame));
    for (const group of picture.querySelectorAll(".absent")) group.remove();
}

function show(index) {
    current = Math.max(0, Math.min(index, slides.length - 1));
    const theme = root.classList.contains("dark") ? "dark" : "light";
    drawPicture(slides[current], `${theme} ${isNarrow.matches ? "narrow" : "wide"}`);
    slides.forEach((slide, each) => slide.classList.toggle("current", each === current));
    const chapter = chapterStarts.findLastIndex(start => start <= current);
    chapterLinks.forEach((link, each) => (link.ariaCurrent = each === chapter ? "true" : null));
    history.replaceState(null, "", `#${current + 1}`);
}

function followLink() {
    const number = Number(location.hash.slice(1));
    show(Number.isInteger(number) ? number - 1 : findSlide(location.hash));
}

function setDark(isDark) {
    root.classList.toggle("dark", isDark);
    show(current);
}

/** Return whether to begin in dark mode. On the website, color-scheme.js stores the visitor's choice. */
function startsDark() {
    try {
        const choice = localStorage.getItem("totemviz-color-scheme");
        if (choice) return choice === "dark";
    } catch {
        // Storage is blocked.
    }
    return prefersDark.matches;
}

const switchTheme = () => setDark(!root.classList.contains("dark"));

function findTarget(event) {
    if (["ArrowRight", "ArrowDown", "PageDown"].includes(event.key)) return current + 1;
    if (["ArrowLeft", "ArrowUp", "PageUp"].includes(event.key)) return current - 1;
    return {
        " ": current + (event.shiftKey ? -1 : 1),
        ">": chapterStarts.find(start => start > current) ?? slides.length,
        "<": chapterStarts.findLast(start => start < current) ?? 0,
        Home: 0,
        End: slides.length,
    }[event.key];
}

addEventListener("keydown", event => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (event.key.toLowerCase() === "t") switchTheme();
    if (event.key.toLowerCase() === "f") document.fullscreenElement ? document.exitFullscreen() : root.requestFullscreen();
    const target = findTarget(event);
    if (target === undefined) return;
    event.preventDefault();
    show(target);
});
document.querySelector("main").addEventListener("click", event => {
    const isSelecting = !getSelection().isCollapsed;
    if (!event.target.closest("a, code") && !isSelecting) show(current + (event.clientX < innerWidth / 3 ? -1 : 1));
});
addEventListener("touchstart", ({ touches }) => {
    const isZooming = touches.length > 1 || visualViewport.scale > 1;
    swipeStart = isZooming ? null : touches[0];
});
addEventListener("touchend", ({ changedTouches: [end] }) => {
    if (!swipeStart) return;
    const [right, down] = [end.clientX - swipeStart.clientX, end.clientY - swipeStart.clientY];
    if (Math.abs(right) > Math.max(MIN_SWIPE_PX, Math.abs(down))) show(current - Math.sign(right));
});
document.querySelector("nav button").addEventListener("click", switchTheme);
addEventListener("hashchange", followLink);
addEventListener("beforeprint", () => slides.forEach(slide => drawPicture(slide, "light wide")));
addEventListener("afterprint", () => show(current));
isNarrow.addEventListener("change", () => show(current));
prefersDark.addEventListener("change", () => setDark(prefersDark.matches));

root.classList.add("live");
root.classList.toggle("dark", startsDark());
followLink();
