"""Creates the starter file, and opens it in the learner's editor. Nothing here changes an existing file."""

import ast
import os
import shlex
import shutil
import stat
import warnings
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from totemviz.activities.exercises.catalog import STARTER
from totemviz.errors import UserError
from totemviz.fileio.atomic import write_atomic
from totemviz.filetypes.small_text import read_small_text

_DEFAULT_EDITORS = ("editor", "nano", "vi", "notepad")

_EDITOR_ARGUMENTS = {
    **dict.fromkeys(("code", "code-insiders", "codium", "cursor"), ("--goto", "{path}:{line}")),
    **dict.fromkeys(("hx", "subl", "zed"), ("{path}:{line}",)),
    **dict.fromkeys(("idea", "kate", "mate", "pycharm"), ("--line", "{line}", "{path}")),
    **dict.fromkeys(("notepad", "open", "xdg-open"), ("{path}",)),
    "notepad++": ("-n{line}", "{path}"),
}
"""The arguments of the editors that don't follow the Unix convention, `+LINE PATH`."""


def parse_file_name(name: str | Path) -> Path:
    """Return the path of the learner's file, which doesn't have to exist.

    Raises:
        UserError: The name isn't that of a Python file.
    """
    path = Path(os.path.expanduser(name))
    if path.suffix.lower() != ".py":
        raise UserError(f"{path} isn't a Python file. Use a name that ends with .py, such as my_totem.py.")
    return path


def prepare_file(name: str | Path) -> Path:
    """Create the starter file unless the named file exists, check that it can be read, and return its path.

    Raises:
        UserError: The path isn't a Python file, the file can't be created, or `read_source` refuses it.
    """
    path = parse_file_name(name)
    try:
        write_atomic(path, STARTER, overwrite=False)
    except OSError as error:
        raise UserError(f"Can't create {path}: {error.strerror}. Choose a directory that you can write to.") from None
    read_source(path)
    return path


def read_source(path: Path) -> str:
    """Return the learner's code without running it.

    Raises:
        UserError: The file can't be read, or it doesn't define `update_and_pass` and so might be an unrelated script.
    """
    source = _read_text(path)
    try:
        functions = _collect_function_names(source)
    except SyntaxError, ValueError:
        return source  # This code can't run, and the checker reports the error.
    except RecursionError, MemoryError:
        raise UserError(f"{path} is too complex for Python to parse. Check that it contains your code.") from None
    if "update_and_pass" not in functions:  # The names of the other functions are common in unrelated network scripts.
        problem = f"{path} doesn't define update_and_pass, so it wasn't run."
        raise UserError(f"{problem} Add that function, or use a new file name to start from the template.")
    return source


@lru_cache(maxsize=1)  # A watched file is read several times per second.
def _collect_function_names(source: str) -> frozenset[str]:
    with warnings.catch_warnings(action="ignore"):  # Python would print syntax warnings over the screen.
        statements = ast.parse(source).body
    return frozenset(statement.name for statement in statements if isinstance(statement, ast.FunctionDef))


def _read_text(path: Path) -> str:
    try:
        if stat.S_ISREG(path.stat().st_mode):  # Reading from a pipe could block the app.
            return read_small_text(path)
    except FileNotFoundError:
        raise UserError(f"{path} doesn't exist. Check the name, or save your code under that name.") from None
    except OSError as error:
        raise UserError(f"Can't read {path}: {error.strerror}. Check its permissions and its size.") from None
    raise UserError(f"{path} isn't a regular file. Choose another name.")


def build_editor_command(path: Path, line: int) -> list[str]:
    """Return the command that opens a file at a line, in `$VISUAL`, `$EDITOR`, or a common editor.

    Raises:
        UserError: The editor isn't installed, or the current directory has been deleted.
    """
    try:
        absolute_path = path.absolute()
    except OSError:
        raise UserError(f"The directory of {path} no longer exists. Quit, and start in another directory.") from None
    default = next(filter(shutil.which, _DEFAULT_EDITORS), "nano")
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or default
    with suppress(ValueError):  # The variable is blank, or has an unclosed quotation mark.
        is_plain_path = shutil.which(editor) is not None  # A path can contain spaces, so don't split it.
        name, *options = [editor] if is_plain_path else shlex.split(editor, posix=os.name == "posix")
        program = shutil.which(name.strip('"'))  # On Windows, `shlex` keeps the quotation marks.
        if program:
            templates = _EDITOR_ARGUMENTS.get(Path(program).stem.lower(), ("+{line}", "{path}"))
            return [program, *options, *(template.format(path=absolute_path, line=line) for template in templates)]
    raise UserError(f"Can't find the editor “{editor}.” Set EDITOR, or edit {path} in another window.")
