// The switch between light and dark mode on every page, including the manual.
// This isn't a module, because it must run before the page is drawn. It is loaded directly after the switch.
{
    const STORAGE_KEY = "totemviz-color-scheme";
    const THEME_KEY = "totemviz-theme"; // The theme that was chosen in the simulator, until the switch replaces it.
    const root = document.documentElement;
    const systemPrefersDark = matchMedia("(prefers-color-scheme: dark)");
    const getSystemScheme = () => (systemPrefersDark.matches ? "dark" : "light");
    const button = document.getElementById("color-scheme");
    let choice = ""; // Without a choice, the page follows the system.

    const apply = () => {
        root.dataset.colorScheme = choice || getSystemScheme();
        // The manual's theme has its own names for the schemes.
        document.body.dataset.mdColorScheme = root.dataset.colorScheme === "dark" ? "slate" : "default";
    };

    const restore = () => {
        try {
            choice = localStorage.getItem(STORAGE_KEY);
            root.dataset.theme = localStorage.getItem(THEME_KEY) ?? "";
        } catch {
            // Storage is blocked, so a choice applies only to the current page.
        }
        apply();
    };

    const choose = (scheme, theme) => {
        choice = scheme;
        root.dataset.theme = theme;
        apply();
        try {
            localStorage.setItem(STORAGE_KEY, choice);
            localStorage.setItem(THEME_KEY, theme);
        } catch {
            // See `restore`.
        }
    };

    button.addEventListener("click", () => {
        const scheme = getComputedStyle(root).colorScheme === "dark" ? "light" : "dark";
        root.style.colorScheme = ""; // The simulator sets this from its theme.
        choose(scheme === getSystemScheme() ? "" : scheme, "");
        dispatchEvent(new CustomEvent("colorschemechoice", { detail: scheme }));
    });
    addEventListener("themechoice", ({ detail: { scheme, name } }) => choose(scheme, name));
    systemPrefersDark.addEventListener("change", apply);
    addEventListener("pageshow", restore); // The Back button can show a page again without loading it.
    restore();
    button.hidden = false;
}
