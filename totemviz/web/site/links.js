// The URL fragments that open the simulator. bookmarks/address.py does the reverse, and finds the fragment for a screen.

/** The ID of the command that lists each kind of thing that a link can name. */
const MENUS = { lesson: "lessons", dial: "menu.experiments", recording: "recordings" };

/** The header's link, which returns to what the simulator last showed in this tab, or else opens the start screen. */
export const SIMULATOR_HASH = "#simulator";

/**
 * Return what a URL fragment opens, or undefined if it doesn't open the simulator.
 *
 * The result has `hash`, and:
 * - `command`: The command-line arguments. For example, `#lesson=domino` is equivalent to `totemviz lesson domino`.
 * - `menu`: The menu to open on the start screen, which appears if the command is empty or fails.
 * - `notice`: A message to show with the first screen.
 * - `problem`: The message to show if the command fails, because its own message gives advice for a shell.
 */
export function parseLink(hash) {
    const [, kind, name] = hash.match(/^#(lesson|dial|stall|checkup|recording|run|play|simulator|resume|file)\b=?(.*)/) ?? [];
    return kind && { hash, command: [], menu: MENUS[kind], ...interpret(kind, name) };
}

function interpret(kind, name) {
    if (kind === "run") return { command: name ? ["run", "--", name] : ["run"] };
    if (kind === "stall") return { command: ["stall"] };
    if (kind === "checkup") return { menu: "cluster" }; // The address doesn't have the cluster, so ask for it.
    if (kind === "resume") return { command: ["--resume"] };
    if (kind === "file") return { notice: "This tab doesn't have your files. To see them, open them again." };
    if (!name || !(kind in MENUS)) return {};
    if (kind === "recording") return { command: ["replay", `--example=${name}`] };
    const problem = `Can't open the ${kind} “${name.split(":")[0]}.” The link might be misspelled or incomplete.`;
    return { command: [kind, "--", name], problem };
}
