// Lets the reader step through the figures that totemviz/web/figures.py writes.
import { FRAME_STYLE, showFrame } from "./frames.js"; // The build copies it from totemviz/views/svg.

const CONTROLS = `
    <button type="button" name="back">Back</button>
    <button type="button" name="next">Next</button>
    <input type="range" min="1" value="1" autocomplete="off" aria-label="Step">
    <button type="button" name="play">Play</button>
    <a>Open this step in the simulator</a>`;

class FigurePlayer {
    index = 0;
    timer = null; // This is set while the figure is playing.

    constructor(figure, number) {
        this.historyKey = `figure-${number}`; // The Back button returns to the step that the reader has left.
        this.figure = figure;
        this.steps = [...figure.querySelectorAll("li")];
        this.picture = figure.querySelector(".figure-picture").attachShadow({ mode: "open" });
        this.picture.adoptedStyleSheets = [FRAME_STYLE];
        this.picture.innerHTML = "<slot></slot>"; // The image keeps the space free until the picture has loaded.
        this.caption = Object.assign(document.createElement("p"), { ariaLive: "polite" });
        this.controls = Object.assign(document.createElement("div"), { className: "figure-controls" });
        this.controls.innerHTML = CONTROLS;
        [this.back, this.next, this.slider, this.play, this.link] = this.controls.children;
        this.slider.max = this.steps.length;

        this.back.addEventListener("click", () => this.pauseAt(this.index - 1));
        this.next.addEventListener("click", () => this.pauseAt(this.index + 1));
        this.slider.addEventListener("input", () => this.pauseAt(this.slider.value - 1));
        this.play.addEventListener("click", () => this.togglePlayback());
        this.controls.addEventListener("keydown", event => this.handleKey(event));
        this.source = figure.querySelector("source");
        this.isNarrow = matchMedia(this.source.media);
        this.isNarrow.addEventListener("change", () => this.load());

        this.show(history.state?.[this.historyKey] ?? 0);
        figure.querySelector(".figure-captions").append(this.caption);
        figure.append(this.controls);
        figure.classList.add("interactive");
        this.load();
    }

    get isAtEnd() {
        return this.index === this.steps.length - 1;
    }

    /** Put the image's SVG into the page, where its frames can be switched. If that fails, the plain figure remains. */
    async load() {
        const url = this.isNarrow.matches ? this.source.srcset : this.figure.querySelector("img").src;
        const response = await fetch(url).catch(() => null);
        const svg = response?.ok && new DOMParser().parseFromString(await response.text(), "image/svg+xml");
        if (svg) {
            this.picture.replaceChildren(svg.documentElement);
            showFrame(this.picture, this.index);
        } else if (!this.picture.querySelector("svg")) {
            this.figure.classList.remove("interactive");
        }
    }

    show(index) {
        this.index = Math.max(0, Math.min(index, this.steps.length - 1));
        const step = this.steps[this.index];
        this.caption.replaceChildren(...step.cloneNode(true).childNodes);
        this.link.href = step.dataset.link;
        this.slider.value = this.index + 1;
        this.slider.ariaValueText = `${this.index + 1} of ${this.steps.length}`;
        // Unlike `disabled`, this doesn't take the keyboard focus away.
        this.back.ariaDisabled = this.index === 0;
        this.next.ariaDisabled = this.isAtEnd;
        showFrame(this.picture, this.index);
    }

    pauseAt(index) {
        clearTimeout(this.timer);
        this.timer = null;
        this.play.textContent = "Play";
        this.show(index);
        history.replaceState({ ...history.state, [this.historyKey]: this.index }, "");
    }

    playFrom(index) {
        this.pauseAt(index);
        if (this.isAtEnd) return;
        this.play.textContent = "Pause";
        this.timer = setTimeout(() => this.playFrom(index + 1), 1000 * this.steps[index].dataset.seconds);
    }

    togglePlayback() {
        if (this.timer) this.pauseAt(this.index);
        else this.playFrom(this.isAtEnd ? 0 : this.index);
    }

    handleKey(event) {
        const targets = { ArrowLeft: this.index - 1, ArrowRight: this.index + 1, Home: 0, End: this.steps.length - 1 };
        if (!(event.key in targets) || event.altKey || event.ctrlKey || event.metaKey) return;
        event.preventDefault();
        this.pauseAt(targets[event.key]);
    }
}

document.querySelectorAll(".figure").forEach((figure, number) => new FigurePlayer(figure, number));
