"""The directories of the checkout, for tests that read files outside their own directory."""

from pathlib import Path

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parent
