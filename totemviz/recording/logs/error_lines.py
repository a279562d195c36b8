"""Selection of the log lines that look like errors but aren't in the catalog.

The catalog (`totemviz.events.logcatalog`) is the list of the log messages that totemviz can explain.
"""

import re

from totemviz.recording.logs.syslog_header import SplitLogLine

_ERROR_LEVELS = frozenset(("emerg", "alert", "crit", "critical", "err", "error"))
_ERROR_WORDS = re.compile(
    r"\b(?:errors?|fail(?:ed|ures?|s|ing)?|unable|can(?:not|'?t)|could(?: not|n't)|refus\w+|abort\w*|corrupt\w*|fatal"
    r"|panic|critical|invalid|killed|crash\w*|lost|bug|oops|lockup|stalls?|hung|exhausted|exception|unexpected(?:ly)?"
    r"|uncorrect\w+|offline|timed out|not responding|dropping|denied|reject\w*|assert\w*|segfault|overflow|mismatch"
    r"|too many|no space|out of memory|is full|no such|unreachable|illegal|malformed|wrong)\b"
)
_HARMLESS_ERRORS = re.compile(
    r"\baudit\b|apparmor=|\bACPI\b|firmware|\b(?:usb|Bluetooth|loop|sr|fd)\d*\b|rdmsr|wrmsr|error count since"
    r"|\b[Cc]orrect(?:ed|able)\b|error status/mask=|\[drm|\b(?:i915|amdgpu|radeon|nouveau|snd_\w+|iwlwifi|ee1004)\b"
)
"""Kernel errors that also occur on healthy hosts."""
_LOGIN_OR_MAIL_PROGRAM = re.compile(r"sshd|postfix|cron|sudo|su$|login|pam|fail2ban", re.IGNORECASE)
_PROGRAM_OUTPUT = re.compile(r"(?:\[[^]]*\] *)?(?:[a-z/][^ ]*|[A-Z][A-Z0-9_-]+|Error|Fatal)(?: [^ ]+){0,2}: [^?]+")
"""Text that starts like the output of a program, such as `mount: ...`, and not like a sentence in a forum post."""


def is_notable_error(line: SplitLogLine) -> bool:
    """Return whether a line looks like an error that might matter to a cluster, judging by its level and words."""
    if line.level in _ERROR_LEVELS:
        return True
    if line.level == "debug" or not _ERROR_WORDS.search(line.text.lower()):
        return False
    has_header = bool(line.stamp or line.tag)
    if not has_header and not _PROGRAM_OUTPUT.fullmatch(line.text):
        return False
    return not (_LOGIN_OR_MAIL_PROGRAM.match(line.tag) or _HARMLESS_ERRORS.search(line.text))
