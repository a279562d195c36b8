// Shows one frame at a time of an animated image from renderer.py, for the manual's figures and for the slides.

// The image's own animation is replaced by a short fade, which shows what a step has changed.
export const FRAME_STYLE = new CSSStyleSheet();
FRAME_STYLE.replaceSync(`
    svg { display: block; width: 100%; height: auto; overflow: visible; }
    svg g[class] { animation: none; visibility: visible; }
    svg g.absent { opacity: 0; visibility: hidden; }
    @media (prefers-reduced-motion: no-preference) { g { transition: opacity 0.3s, visibility 0.3s; } }`);

/** Show one frame of the image in `root`. The class `f2-5` marks the shapes of the frames 2, 3, and 4. */
export function showFrame(root, index) {
    for (const group of root.querySelectorAll("g[class]")) {
        const [start, stop] = group.classList[0].slice(1).split("-").map(Number);
        group.classList.toggle("absent", index < start || index >= stop);
    }
}
