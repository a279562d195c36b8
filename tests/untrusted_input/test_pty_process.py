"""Tests for the pseudoterminal that other tests use."""

from itertools import count

from tests.untrusted_input.pty_process import PtyProcess


def test_a_wait_checks_its_condition_although_the_output_never_pauses(monkeypatch):
    monkeypatch.setattr(PtyProcess, "PROGRAM", ("/bin/cat",))
    monkeypatch.setattr("tests.untrusted_input.pty_process.MAX_DRAIN_S", 0)
    reads = count()

    def read_endless_output(self: PtyProcess, seconds: float) -> bytes:
        assert next(reads) < 1000, "the wait keeps reading without checking its condition"
        self.output += b"x"
        return b"x"

    with PtyProcess() as process, monkeypatch.context() as patch:
        patch.setattr(PtyProcess, "read_once", read_endless_output)
        process.wait_for(lambda: len(process.output) >= 3)
