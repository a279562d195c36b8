"""Prints the CPU times and the peak memory for the performance page: `python -m tests.bench.figures [GROUP ...]`.

The groups are `app`, `shell`, `python`, and `references`. Each figure comes from one run, and includes child processes.
Linux, which this needs, reports at least the memory of this script (about 60 MB) for each command. The references
also need tshark and lnav.
"""

import os
import shlex
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import chdir
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory, mkdtemp

from tests.bench.journals import write_journal
from tests.bench.timed_process import TimedPtyProcess, Usage, measure_command
from tests.recording.logs.long_logs import read_recording_logs, repeat_log
from totemviz.examples.demos import find_talk_path
from totemviz.recording.packets.decrypted_export import DISSECTOR_PATH

CLONE_DIR = Path(__file__).resolve().parents[2]
TOTEMVIZ = (sys.executable, "-m", "totemviz")
POWER_LOSS = "--fault 'power_loss node=3'"

SHELL_ROWS = {
    "Idle cluster (20 s, 10 min)": ("run --headless --for 20s", "run --headless --for 10min"),
    "Power loss (3, 16 nodes)": (f"run --headless {POWER_LOSS}", f"run --headless --nodes 16 {POWER_LOSS}"),
    "Switch outage (1, 10 runs)": (
        "run --headless --fault 'fail_switch duration=45s'",
        "run --runs 10 --fault 'fail_switch duration=45s'",
    ),
    "Dial (bundled, five nodes)": ("dial switch-outage --headless", "dial switch-outage --headless --conf five.conf"),
    "Checkup (3, 8 nodes)": ("checkup", "checkup --nodes 8"),
    "Export an animation (3, 8 nodes)": (
        f"export {POWER_LOSS} --animation small.svg",
        f"export {POWER_LOSS} --nodes 8 --animation large.svg",
    ),
    "Export slides (bundled talk)": (f"export {shlex.quote(str(find_talk_path()))} --slides talk.html",),
    "Explain a flapping cluster (1,400, 100,000 lines)": ("explain small.log", "explain large.log"),
    "Explain a capture (20 s, 10 min)": ("explain small.pcapng", "explain large.pcapng"),
    "Lint (five nodes)": ("lint five.conf",),
}
"""The arguments for a small input, and for a large input if there is one."""

PYTHON_ROWS = {
    "Simulate a power loss (3, 8 nodes)": tuple(
        f"totemviz.simulate(nodes={nodes}, faults=['power_loss node=3']).finish()" for nodes in (3, 8)
    ),
    "Repeat a power loss (2, 10 runs)": tuple(
        f"totemviz.repeat(totemviz.simulate(faults=['power_loss node=3']), {runs})" for runs in (2, 10)
    ),
    "Load a log (1,400, 100,000 lines)": ("totemviz.load('small.log')", "totemviz.load('large.log')"),
}

SAVED_RUNS = {"small.toml": (3, "4min"), "large.toml": (5, "10min")}
"""The number of nodes, and the time that the run continues after its startup and a power loss."""

RIGHT, LEFT, ESCAPE = "\x1b[C", "\x1b[D", "\x1b[27u"
PAUSE = ("", "")
APP_ROWS = (
    PAUSE,
    ("Step", [RIGHT] * 20),
    ("Step back", [LEFT] * 10),
    PAUSE,
    ("Act in the past, which creates a branch", "w"),
    ("", [RIGHT] * 10),
    PAUSE,
    ("Toggle the inspector", "iiii"),
    ("Explain a step", "y"),
    ("Open the Timeline view", "2"),
    ("", "341w"),
    PAUSE,
    ("Undo", "u"),
    ("Prepare the next undo in the background", ""),
    ("Compare two runs", "c"),
    ("", [ESCAPE, "1"]),
)
"""The keys that are pressed in a saved run, in order. A row with a name shows the median of its keys.

In a row without keys, the user pauses until the app has finished its background work.
"""

ACTIVITIES = {"Open a lesson": ["lesson", "watchdog"], "Open the bundled talk": ["run", str(find_talk_path())]}
SIZE = (120, 40)
PLAY_S = 5.0
REFERENCE_ROUNDS = 3


def run_totemviz(arguments: str) -> Usage:
    return measure_command(*TOTEMVIZ, *shlex.split(arguments))


def run_python(statement: str) -> Usage:
    """Run a statement in a child process. A child's peak memory includes that of its parent, which must stay small."""
    return measure_command(sys.executable, "-c", f"import totemviz; {statement}")


def write_inputs() -> None:
    """Write the logs and the configuration to the current directory."""
    shutil.copy(CLONE_DIR / "tests/bench/five-nodes.conf", "five.conf")
    for name, count in ("small.log", 10), ("large.log", 720):
        Path(name).write_text(repeat_log(read_recording_logs("partition"), count, pause_s=8), encoding="utf-8")


def write_captures() -> None:
    for name, duration in ("small.pcapng", "20s"), ("large.pcapng", "10min"):
        if not Path(name).exists():
            run_totemviz(f"export --for {duration} --pcap {name}")


def print_row(name: str, *cells: object) -> None:
    print(f"{name:52}", *(f"{cell!s:>18}" for cell in cells), flush=True)


def open_app(*arguments: str) -> TimedPtyProcess:
    environment = {"TOTEMVIZ_ANIMATIONS": "false", "TOTEMVIZ_STATE_DIR": mkdtemp(dir="."), "COLORTERM": "truecolor"}
    return TimedPtyProcess(arguments, SIZE, environment)


def measure_busy_share(terminal: TimedPtyProcess, key: str) -> str:
    """Press a key that starts the clock, and return the share of a CPU that the app then uses."""
    before_s = terminal.read_cpu_s()
    terminal.press(key)
    until_s = time.perf_counter() + PLAY_S
    while time.perf_counter() < until_s:
        terminal.read_once(0.1)
    return f"{(terminal.read_cpu_s() - before_s) / PLAY_S:.0%} of a CPU"


def iter_saved_run_figures(name: str) -> Iterator[tuple[str, str]]:
    nodes, duration = SAVED_RUNS[name]
    run_python(f"totemviz.simulate(nodes={nodes}).inject('power_loss', node=3).advance('{duration}').save('{name}')")
    with open_app("run", name) as terminal:
        terminal.read_until("uit")
        yield "Open a saved run", f"{terminal.wait_until_idle():.2f} s"
        painted_s = 0.0
        for row, keys in APP_ROWS:
            times_s = []
            for key in keys:
                before_s = terminal.read_cpu_s()
                terminal.press(key)
                painted_s = terminal.wait_until_idle()
                times_s.append(painted_s - before_s)
            if not keys:
                terminal.wait_until_quiet(1.0)
                terminal.wait_until_idle()
                times_s.append(terminal.read_cpu_s() - painted_s)
            if row:
                yield row, f"{median(times_s) * 1000:.0f} ms"
        yield "Play", measure_busy_share(terminal, " ")
        yield "Memory", f"{terminal.read_peak_memory_mb():.0f} MB"


def measure_app() -> None:
    print_row("", *(f"{nodes} nodes, {duration}" for nodes, duration in SAVED_RUNS.values()))
    small, large = (dict(iter_saved_run_figures(name)) for name in SAVED_RUNS)
    for row, figure in small.items():
        print_row(row, figure, large[row])
    for row, arguments in ACTIVITIES.items():
        with open_app(*arguments) as terminal:
            terminal.read_until("uit")
            print_row(row, f"{terminal.wait_until_idle():.2f} s")
    with open_app("stall") as terminal:
        terminal.read_until("uit")
        print_row("Stall a disk", measure_busy_share(terminal, "x"))


def measure_shell() -> None:
    write_captures()
    for row, commands in SHELL_ROWS.items():
        print_row(row, *map(run_totemviz, commands))


def measure_python() -> None:
    for row, statements in PYTHON_ROWS.items():
        print_row(row, *map(run_python, statements))


def measure_references() -> None:
    """Compare `explain` with tshark, which prints one line per packet, and with lnav, which counts a log's lines."""
    write_captures()
    write_journal(Path("journal.log"), 90_000_000, seed=2)
    references = {
        "large.pcapng": ("tshark", "-X", f"lua_script:{DISSECTOR_PATH}", "-r"),
        "journal.log": ("lnav", "-n", "-c", ";SELECT count(*) FROM all_logs"),
    }
    for name, command in references.items():
        row = f"Explain {name}, against {command[0]}"
        if not shutil.which(command[0]):
            print_row(row, "not installed")
            continue
        pairs = [(run_totemviz(f"explain {name}"), measure_command(*command, name)) for _ in range(REFERENCE_ROUNDS)]
        print_row(row, *pairs[-1], f"{median(own.cpu_s / other.cpu_s for own, other in pairs):.2f}×")


GROUPS: dict[str, Callable[[], None]] = {
    "app": measure_app,
    "shell": measure_shell,
    "python": measure_python,
    "references": measure_references,
}


def main() -> None:
    """Measure the groups that the command line names, or all of them, with empty caches and default settings."""
    names = sys.argv[1:] or list(GROUPS)
    if not set(names) <= set(GROUPS):
        sys.exit(__doc__)
    with TemporaryDirectory() as directory, chdir(directory):
        os.environ["PYTHONPATH"] = str(CLONE_DIR)
        for variable in "HOME", "XDG_CONFIG_HOME", "TOTEMVIZ_STATE_DIR", "TOTEMVIZ_CACHE_DIR":
            os.environ[variable] = directory
        write_inputs()
        for name in names:
            print(f"\n{name}")
            GROUPS[name]()


if __name__ == "__main__":
    main()
