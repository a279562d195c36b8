"""Opening of the user's files, directories, archives, pipes, and pasted text.

The commands, the terminal UI, the API, and the website all use `InputOpener.open_inputs`, so that an input gets the
same answer everywhere. Input is classified by its content, not by its name.
"""

import re
import tarfile
import time
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from io import BytesIO
from pathlib import Path
from shutil import copyfileobj
from tempfile import TemporaryDirectory
from textwrap import shorten
from typing import IO, NamedTuple, Self

from totemviz.errors import UserError
from totemviz.fileio.atomic import add_path_to_errors
from totemviz.fileio.input_limits import InputLimitError, SizeMeter
from totemviz.fileio.input_streams import InputSource, InputWarning, decode_text, is_literal_text_argument
from totemviz.filetypes.detection import CONF_SECTION, FileType, detect_file_type, is_mostly_prose
from totemviz.filetypes.encodings import refuse_wrong_encoding
from totemviz.filetypes.small_text import MAX_SMALL_FILE_BYTES
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_versions import require_current_version
from totemviz.recording.inputs import Inputs

_RECORDING_TYPES = (FileType.CAPTURE, FileType.RUN, FileType.LOG)
_CHUNK_BYTES = 1 << 20
_TEXT_LABEL_WIDTH = 40
_ZIP_MAGIC = b"PK"
_MAX_NAMED_FILES = 5
_RECORDING_FILE_NAME = re.compile(r"(?<!last)(?<!fail)log|journal|messages|cap|snoop|\.(?:lz4|lzo|7z|rar)$")
"""Matches the name of a file that is likely to hold logs or packets, so that the input is incomplete without it."""


class _File(NamedTuple):
    type: FileType
    source: InputSource


class _UnsupportedFileError(UserError):
    """A file or archive has nothing in a format that totemviz reads."""


class _StrictTarInfo(tarfile.TarInfo):
    """A tar header that reports damage. By default, `tarfile` treats a bad header as the end of the archive."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(archive)
        except tarfile.EOFHeaderError:  # type: ignore[attr-defined]
            raise  # A block of zeros marks the end of the archive.
        except tarfile.HeaderError as error:
            raise tarfile.ReadError(str(error)) from None


class InputOpener(ExitStack):
    """Context manager that opens and classifies inputs, and deletes extracted files on exit.

    Use it as `with InputOpener() as opener: inputs = opener.open_inputs(names)`, and read the inputs inside the block.
    Each name is opened only once, even if it is given several times.
    """

    def __init__(self) -> None:
        super().__init__()
        self._cache: dict[str, list[_File]] = {}
        self._measured: set[InputSource] = set()
        self._recording_meter = SizeMeter()
        self._extraction_meter = SizeMeter()

    def open_inputs(self, names: Iterable[str], conf: str | None = None) -> Inputs:
        """Open and classify inputs, which must all belong to one cluster. Unrecognized text counts as a log.

        Args:
            names: Paths of files, directories, or archives, `-` for standard input, or literal text such as a log line.
            conf: Another such name, which must stand for a corosync.conf. Unrecognized text counts as one here.

        Raises:
            UserError: An input has an unsupported type or can't be extracted, or the inputs are too large.
            OSError: An input can't be read.
        """
        inputs = Inputs()
        for name in dict.fromkeys(names):
            for file_type, source in self._open_once(name):
                inputs.sources[FileType.LOG if file_type is FileType.TEXT else file_type].append(source)
        for file_type in _RECORDING_TYPES:
            for source in inputs.sources[file_type]:
                self._measure_once(source)
        if conf is not None:
            known = inputs.sources[FileType.CONF]
            known += [source for source in _select_confs(self._open_once(conf)) if source not in known]
        return inputs

    def _measure_once(self, source: InputSource) -> None:
        if source not in self._measured:
            source.measure(self._recording_meter)
            self._measured.add(source)

    def _open_once(self, name: str) -> list[_File]:
        if name not in self._cache:
            self._cache[name] = self._open(name)
        return self._cache[name]

    def _open(self, name: str) -> list[_File]:
        if is_literal_text_argument(name):
            label = f'"{shorten(name, _TEXT_LABEL_WIDTH, placeholder="…")}" (text)'
            return self._classify(InputSource("", label, time.time(), name.encode("utf-8", "surrogateescape")))
        if Path(name).is_dir():
            paths = sorted(path for path in Path(name).rglob("*") if path.is_file())
            return self._classify_members(map(InputSource, paths), name)
        return self._classify(InputSource(name))

    def _classify(self, source: InputSource) -> list[_File]:
        file_type = detect_file_type(source.first_block)
        if source.warnings:  # Not even the first byte can be decompressed.
            raise UserError(str(source.warnings[0]))
        if file_type is FileType.UNSUPPORTED:
            raise _UnsupportedFileError(file_type.format_mismatch(source.name))
        if file_type is FileType.TEXT:
            text = decode_text(source.first_block)
            # In a directory, such a file would otherwise pass for an unrelated one.
            refuse_wrong_encoding(text, source.name, source.first_block)
            if not text.strip() and source.name.lower().endswith(".conf"):  # An empty file has only its name.
                file_type = FileType.CONF
        if file_type is FileType.LOG and CONF_SECTION.search(decode_text(source.first_block)):
            message = "The file has log lines, so the corosync.conf in it is ignored. Pass that as a separate file."
            source.warnings.append(InputWarning(source.name, message, is_damage=False))
        if file_type is not FileType.ARCHIVE:
            return [_File(file_type, source)]
        try:
            return self._classify_members(self._extract(source), source.name)
        except Exception as error:  # Each format has its own exception types.
            is_file_system_error = getattr(error, "filename", None) is not None
            if isinstance(error, UserError) or is_file_system_error:
                raise
            message = f"{source.name}: The file can't be extracted ({error}). Copy it again, or extract it manually."
            raise UserError(message) from None

    def _classify_members(self, sources: Iterable[InputSource], name: str) -> list[_File]:
        """Classify the files in a directory or archive. Each file that is skipped and isn't empty gets a warning."""
        files = []
        unrelated = []
        warnings = []
        nothing_found = f"{name}: No cluster log, packet capture, or corosync.conf was found. Check the path."
        error: Exception = _UnsupportedFileError(nothing_found)
        for source in filter(lambda source: source.size, sources):
            try:
                files += self._classify(source)
            except InputLimitError:
                raise
            except (UserError, OSError) as member_error:
                file_is_foreign = isinstance(member_error, _UnsupportedFileError)
                if file_is_foreign and not _RECORDING_FILE_NAME.search(Path(source.name).name.lower()):
                    unrelated.append(source)
                else:
                    error = member_error
                    message = "The file can't be read, so it was skipped. To see why, pass it to totemviz by itself."
                    warnings.append(InputWarning(source.name, message))
        # Files that only resemble a log or a corosync.conf are kept if there is nothing else.
        recognized = [file for file in files if file.type is not FileType.TEXT]
        kept = [file for file in recognized if not _is_doubtful(file)] or recognized
        if not kept:
            raise error
        unrelated += (source for _, source in set(files) - set(kept))
        if unrelated:
            warnings.append(InputWarning(name, _describe_skipped_files(unrelated), is_damage=False))
        kept[0].source.warnings += warnings  # Skipped files aren't returned, so use the first file instead.
        return kept

    def _extract(self, archive: InputSource) -> Iterator[InputSource]:
        """Extract an archive to temporary files, and yield them."""
        directory = self.enter_context(TemporaryDirectory(prefix="totemviz-"))
        self._extraction_meter.add(archive.name, stored_bytes=archive.measure(SizeMeter()))
        for number, (name, size_bytes, file) in enumerate(_iter_members(archive)):
            self._extraction_meter.add(archive.name, content_bytes=size_bytes)
            copy = Path(directory, str(number))
            with add_path_to_errors(copy), copy.open("wb") as target:
                copyfileobj(file, target)
            yield InputSource(copy, f"{archive.name}/{name}", archive.mtime_s)
        # Read the rest of the archive, because the checksum of compressed data is at the end.
        while archive.file.read(_CHUNK_BYTES):
            pass


def load_conf(name: str | Path) -> CorosyncConf:
    """Read and validate a corosync.conf. `name` and the errors are as for `InputOpener.open_inputs`."""
    with InputOpener() as opener:
        conf = opener.open_inputs([], conf=str(name)).conf
    assert conf is not None
    return require_current_version(conf)


def _iter_members(archive: InputSource) -> Iterator[tuple[str, int, IO[bytes]]]:
    """Iterate over the (name, size in bytes, content) of the regular files in an archive that aren't empty."""
    if archive.first_block.startswith(_ZIP_MAGIC):
        is_pipe = not archive.file.seekable()
        seekable = BytesIO(archive.file.read(MAX_SMALL_FILE_BYTES)) if is_pipe else archive.file
        zip_file = zipfile.ZipFile(seekable)
        for zip_member in zip_file.infolist():
            if zip_member.file_size and not zip_member.is_dir():
                yield zip_member.filename, zip_member.file_size, zip_file.open(zip_member)
        return
    tar = tarfile.open(fileobj=archive.file, mode="r|", tarinfo=_StrictTarInfo)  # noqa: SIM115
    for member in tar:
        if member.size and member.isreg() and (file := tar.extractfile(member)):
            yield member.name, member.size, file


def _select_confs(files: list[_File]) -> list[InputSource]:
    """Return the configurations among the files of one input, or raise `UserError` if there is none."""
    if confs := [file.source for file in files if file.type is FileType.CONF]:
        return confs
    # A damaged file might not be recognized. Parse it anyway, to report what is wrong with it.
    file_type, source = files[0]
    if file_type is FileType.TEXT or CONF_SECTION.search(decode_text(source.first_block)):
        return [source]
    raise UserError(file_type.format_mismatch(source.name))


def _is_doubtful(file: _File) -> bool:
    """Return whether a file might be a note that quotes log lines, or the configuration of another program."""
    start = file.source.first_block
    if file.type is FileType.CONF:
        return "corosync" not in Path(file.source.name).name.lower() and not CONF_SECTION.search(decode_text(start))
    return file.type is FileType.LOG and is_mostly_prose(start)


def _describe_skipped_files(sources: list[InputSource]) -> str:
    names = sorted(Path(source.name).name for source in sources)
    listed = ", ".join(names[:_MAX_NAMED_FILES])
    if len(names) > _MAX_NAMED_FILES:
        listed += f", and {len(names) - _MAX_NAMED_FILES} more"
    return f"Files that don't look like logs were skipped ({listed}). To read one of them, pass it separately."
