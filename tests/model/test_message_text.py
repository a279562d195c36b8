"""Tests for the choice of the content that names a multicast."""

import pytest

from totemviz.events.message_contents import MessageContent, Purpose
from totemviz.model.narration.message_text import select_main_content

STATUS = MessageContent(Purpose.HA_STATUS)
HELLO = MessageContent(Purpose.TEST_MESSAGE, data=b"hello")
WRITE = MessageContent(Purpose.FILE_CHANGE)


@pytest.mark.parametrize(("contents", "main"), [([STATUS, HELLO], HELLO), ([HELLO, WRITE], WRITE), ([STATUS], STATUS)])
def test_file_change_outranks_a_test_message_which_outranks_routine_traffic(contents, main):
    assert select_main_content(contents) is main
