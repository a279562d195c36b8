"""Plays and keeps the bundled talk: `python -m tests.examples.talk_script`.

Each note is attached to a step by words from its headline, so a note can't end up on another step unnoticed.
"""

from dataclasses import replace

from totemviz.examples.demos import find_talk_path
from totemviz.jobs import run_job
from totemviz.model.steps.layers import Picture
from totemviz.session.actions import apply_actions_job, show_actions
from totemviz.session.stepper import Stepper
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.talk import Chapter, Look, Talk
from totemviz.session.talks.chapter_drafts import Draft, list_drafts_job
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.session.undo import start_over_job
from totemviz.sim.interventions import AnyIntervention, SendMessage
from totemviz.sim.interventions.disks import StallDisk
from totemviz.sim.interventions.hosts import CutPower
from totemviz.sim.interventions.network import DropPacket
from totemviz.sim.scenario import build_cluster_conf, make_default_scenario
from totemviz.sim.scenario_files import dump_scenario
from totemviz.units import Duration

MAX_STEPS = 40


class Lecturer:
    """Acts, steps, and keeps chapters, as the keys of the app do."""

    def __init__(self) -> None:
        scenario = make_default_scenario()
        self.session = restore_session(scenario, build_cluster_conf(scenario))
        self.look = Look()

    @property
    def stepper(self) -> Stepper:
        return Stepper(self.session, self.look.layers, self.look.step_size)

    def act(self, action: AnyIntervention) -> None:
        show_actions(self.stepper, run_job(apply_actions_job(self.session, [action])))

    def step_to(self, words: str) -> None:
        for _ in range(MAX_STEPS):
            self.stepper.forward()
            if words in self.stepper.headline[0]:
                return
        raise AssertionError(f"No headline has {words!r}.")

    def list_drafts(self) -> list[Draft]:
        return run_job(list_drafts_job(self.session, self.look))

    def add(self, chapter: Chapter) -> None:
        talk = self.session.talk
        self.session.talk = talk.with_chapters((*talk.chapters, chapter))

    def keep(self, title: str, note: str, notes: dict[str, str], hidden: tuple[str, ...] = ()) -> None:
        """Keep a chapter. A note goes to the first step with its words, and steps with `hidden` words are hidden."""
        chapter = replace(self.list_drafts()[0].chapter, title=title, note=note)
        viewer = create_viewer(self.session, chapter)
        headlines = [show_step(viewer, chapter, index).headline[0] for index in range(len(chapter.steps))]
        for words, text in notes.items():
            index = next(index for index, headline in enumerate(headlines) if words in headline)
            chapter = chapter.with_step(index, chapter.steps[index]._replace(note=text))
        for words in hidden:
            indexes = [index for index, headline in enumerate(headlines) if words in headline]
            assert indexes, words
            for index in indexes:
                chapter = chapter.with_step(index, chapter.steps[index]._replace(is_hidden=True))
        self.add(chapter)


def keep_total_order(lecturer: Lecturer) -> None:
    lecturer.act(SendMessage(node=1))
    lecturer.act(SendMessage(node=2, number=2))
    lecturer.step_to("Outcome")
    lecturer.keep(
        "One order for all nodes",
        "A and B both want to send. Whose message comes first, on which node?",
        {
            "A receives": "There is only one token, so only one node sends at a time.",
            "A multicasts": "A takes the next number from the token's seq field.",
            "B multicasts": "B takes the number after that. These numbers are the order.",
            "same order": "This is total order. It keeps /etc/pve the same on all nodes.",
        },
        hidden=("B has nothing to retransmit",),
    )


def keep_lost_packet(lecturer: Lecturer) -> None:
    lecturer.act(SendMessage(node=3, number=3))
    lecturer.step_to("C multicasts")
    (packet,) = lecturer.session.world.find_packets_in_flight(0, 1, "mcast")
    lecturer.act(DropPacket(target=1, kind="mcast", sent_event=packet.sent))
    lecturer.step_to("Outcome")
    lecturer.keep(
        "A lost packet",
        "One copy will be lost. How can a node notice a packet that never came?",
        {
            "B and C have now": "B and C don't wait for A.",
            "sees that it is missing": "A never saw the message, but the token's seq reveals it.",
            "retransmit list": "The request travels on the token, so it needs no packet of its own.",
            "resends": "B didn't send the message, but it has kept a copy.",
            "which it had missed": "A delivers the message later than B and C, but in the same order.",
        },
        hidden=("nothing to", "nothing new to", "C receives", "B receives", "passes it to A", "passes it to C"),
    )


def keep_membership_change(lecturer: Lecturer) -> None:
    lecturer.act(CutPower(node=3))
    lecturer.step_to("out of the membership")
    lecturer.keep(
        "A membership change",
        "Nobody tells A and B that C is gone. How do they find out?",
        {
            "resends the token": "At first, a dead node looks exactly like a lost packet.",
            "token timed out": "This is the first of two timeouts.",
            "consensus timeout": "This is the second timeout. C has had its chance to answer.",
            "out of the membership": "A and B have two of three votes, so they keep quorum and continue.",
        },
        hidden=("VM 130",),
    )


def keep_fsync_cascade(lecturer: Lecturer) -> None:
    run_job(start_over_job(lecturer.session))
    lecturer.look = Look(picture=Picture.RACK)
    lecturer.act(StallDisk(node=3, duration=Duration.parse("90s"), keep_wal=True))
    lecturer.step_to("out of the membership")
    lecturer.keep(
        "The fsync cascade",
        "In a new cluster, only the disk of C hangs. Can that take down the node?",
        {
            "is blocked (": "On ext4, a plain write blocks within seconds. On ZFS, the next fsync does.",
            "keeps moving": "Articles say that the token stops here. With real daemons, it didn't.",
            "counting down": "HA needs /etc/pve, so a hung disk looks like a failed node.",
            "was fenced": "Nothing was wrong with the network.",
            "timed out": "The token timeout is a result of the reset, and not its cause.",
        },
    )
    lecturer.look = Look("timeline", Picture.RACK)
    lecturer.keep("The whole cascade", "The arrows lead from cause to effect. Where would you break the chain?", {})


def render_talk() -> str:
    """Return the text of the bundled talk's file."""
    lecturer = Lecturer()
    lecturer.session.talk = Talk("How a Proxmox VE cluster stays in sync", "Totem and pmxcfs in 15 minutes")
    for keep in (keep_total_order, keep_lost_packet, keep_membership_change, keep_fsync_cascade):
        keep(lecturer)
    return dump_scenario(serialize_session(lecturer.session))


if __name__ == "__main__":
    find_talk_path().write_text(render_talk(), encoding="utf-8")
