// The URL fragments that open the simulator. address.py does the reverse, and finds the fragment for a screen.

/** The ID of the command that lists each kind of thing that a link can name. */
const MENUS = { lesson: "lessons", dial: "menu.experiments", recording: "recordings" };

/**
 * Return what a URL fragment opens, or undefined if it doesn't open the simulator.
 * `savedRun` is the path of the autosave that the visitor last had at this place in the browser's history.
 *
 * The result has `hash` and `savedRun`, and:
 * - `command`: The command-line arguments. For example, `#lesson=domino` is equivalent to `totemviz lesson domino`.
 * - `menu`: The menu to open on the start screen, which appears if the command is empty or fails.
 * - `notice`: A message to show on the start screen.
 * - `problem`: The message to show if the command fails, because its own message gives advice for a shell.
 */
export function parseLink(hash, savedRun) {
    const [, kind, name] = hash.match(/^#(lesson|dial|stall|recording|run|play|resume|file)\b=?(.*)/) ?? [];
    return kind && { hash, savedRun, command: [], menu: MENUS[kind], ...interpret(kind, name, savedRun) };
}

function interpret(kind, name, savedRun) {
    if (savedRun) return { command: ["run", savedRun], problem: "This session is no longer saved in your browser." };
    if (kind === "run") return { command: name ? ["run", "--", name] : ["run"] };
    if (kind === "stall") return { command: ["stall"] };
    if (kind === "resume") return { command: ["--resume"] };
    if (kind === "file") return { notice: "This page doesn't store your files. To see them, open them again." };
    if (kind === "play" || !name) return {};
    if (kind === "recording") return { command: ["replay", `--example=${name}`] };
    const problem = `Can't open the ${kind} “${name.split(":")[0]}.” The link might be misspelled or incomplete.`;
    return { command: [kind, "--", name], problem };
}
