"""Tests for reading an input as text."""

import bz2
import codecs
import gzip
import lzma
from compression import zstd

import pytest

from totemviz.fileio.input_streams import InputSource

TEXT = "".join(f"line {number} of nœud\n" for number in range(2000))


def read(content):
    source = InputSource("", "input", content=content)
    return "".join(source.iter_text()), source.warnings


@pytest.mark.parametrize("line_ending", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
    ],
)
def test_every_encoding_and_line_ending_gives_the_same_text(mark, encoding, line_ending, monkeypatch):
    monkeypatch.setattr("totemviz.fileio.input_streams._MAX_READ_BYTES", 101)  # Blocks end inside characters.
    assert read(mark + TEXT.replace("\n", line_ending).encode(encoding)) == (TEXT, [])


def test_invalid_bytes_are_replaced():
    assert read(b"a\xffb") == ("a\ufffdb", [])


def test_truncated_compression_gives_the_text_before_the_damage():
    text, warnings = read(gzip.compress(TEXT.encode())[:-500])
    assert len(TEXT) * 0.8 < len(text) < len(TEXT)
    assert text[:-1] == TEXT[: len(text) - 1]
    assert [warning.is_damage for warning in warnings] == [True]


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress, lzma.compress, zstd.compress])
def test_every_compressed_format_is_read_without_an_extra(compress):
    content = compress(TEXT.encode())
    assert read(content * 2) == (TEXT * 2, [])
    text, warnings = read(content + content[:-50])
    assert text.startswith(TEXT)
    assert [warning.is_damage for warning in warnings] == [True]


def test_progress_adds_up_to_the_size_of_the_file():
    source = InputSource("", content=gzip.compress(TEXT.encode()))
    amounts = []
    source.progress = amounts.append
    list(source.iter_text())
    assert sum(amounts) == source.size
