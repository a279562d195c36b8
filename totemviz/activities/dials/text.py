"""The text for a dial's results, which the screen, the web page, and the command line share."""

from collections.abc import Iterator, Sequence
from functools import partial

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dial import Dial
from totemviz.activities.dials.disks import describe_assumptions, describe_caveat, describe_verdict, is_fenced
from totemviz.activities.dials.dominoes import FENCING_STATES, DialRun, Domino
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.events.state_table import get_rank, get_row
from totemviz.events.status import State
from totemviz.events.wordings import fill
from totemviz.formatting import format_duration, join_clauses
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import format_sentence
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.outcomes.close_calls import is_close_call
from totemviz.model.outcomes.endings import classify_ending, describe_ending, format_share
from totemviz.model.outcomes.verdict_text import describe_observation
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND

_GENERAL_WORDS = {"name": "guest", "peers": "a node"}
"""Generic values for the placeholders in a domino's label, which is shown before the actual names are known."""


def name_domino(domino: Domino, target: str) -> list[str]:
    """Return the two lines of a domino's label, such as `pmxcfs` and `blocked`.

    The wording matches that of the Timeline view. `target` is the label of the node that the fault affects,
    or "". This label is omitted before the names of that node's components.
    """
    subject, verb = _get_templates(domino.state)
    who = domino.nodes or target or "nodes"
    is_plural = who == "nodes" or len(who.split()) > 1  # Labels are separated by spaces, as in `A B`.
    fill_line = partial(fill, is_plural=is_plural)
    values = _GENERAL_WORDS | {"who": who}
    is_node_obvious = who == target or not target
    # If the template requires a node and none is given, the result is "".
    without_node = fill_line(subject, _GENERAL_WORDS) if is_node_obvious else ""
    first_line = without_node or fill_line(subject, values)
    is_only_a_letter = len(first_line) == 1
    return [f"node {first_line}" if is_only_a_letter else first_line, fill_line(verb, values)]


def _get_templates(state: State) -> Sequence[str]:
    """Return the Timeline view's templates for a label's two lines, or derive them from the state's name."""
    if templates := get_row(state).tile:
        return templates
    subject, _, last_word = state.value.replace("_", " ").rpartition(" ")
    return subject or "{who}", last_word


def format_domino(domino: Domino, target: str) -> str:
    """Return the words of `name_domino` in one line."""
    return " ".join(name_domino(domino, target)).removeprefix("nodes ")


def format_fall(chain: Chain, run: DialRun, domino: Domino) -> str:
    """Return when a domino fell, such as `+3.1 s`, or "" if it never fell.

    If it fell in only some runs, return a count such as `in 1 of 3` instead.
    """
    if chain.depends_on_timing(domino):
        return f"in {chain.count_falls(domino)} of {len(chain.runs)}"
    if domino.span is None:
        return ""
    delay_s = (domino.span.start_ns - run.start_ns) / SECOND
    return f"+{delay_s:.1f} s"


def format_time_left(domino: Domino) -> str:
    """Return a short form of `format_margin`, such as `close call` or `2.1 s left`."""
    assert domino.margin_ns is not None
    if domino.is_close_call:
        return "close call"
    margin_ns = domino.margin_ns
    if margin_ns >= SECOND:
        margin_ns = round(margin_ns, -8)  # Round to tenths of a second.
    return f"{format_duration(margin_ns)} left"


def format_margin(domino: Domino) -> str:
    """Return `close call` or the time left on a domino's timer. The domino must have a margin.

    The fault can't necessarily last that much longer, because knet and HA retry only at intervals.
    """
    text = format_time_left(domino)
    return text if domino.is_close_call else f"timer had {text}"


def describe_worst_fall(chain: Chain, run: DialRun) -> str:
    """Return the worst fallen domino, such as `node C removed at +6.9 s` or `node C fenced in 1 of 3 runs`."""
    if not run.fallen:
        return "no domino fell"
    domino = min(run.fallen, key=lambda domino: get_rank(domino.state))
    name = format_domino(domino, chain.position.target)
    fall = format_fall(chain, run, domino)
    return f"{name} {fall} runs" if chain.depends_on_timing(domino) else f"{name} at {fall}"


def describe_next_limit(chain: Chain) -> str:
    """Describe the next domino and its margin, such as `node C removed: close call`, or "" if there is none."""
    domino = chain.next_limit
    if domino is None:
        return ""
    return f"{format_domino(domino, chain.position.target)}: {format_margin(domino)}"


def describe_result(chain: Chain) -> str:
    """Return the conclusion from a chain's worst run, or "" if no run has finished.

    A disk has no conclusion until all of its runs have finished, because the first one might not test it.
    """
    run = chain.worst_run
    if chain.dial.file.disk_verdicts and not chain.error:
        return describe_verdict(chain)
    if chain.error or run is None:
        return chain.error
    if not run.sentences:
        return "Nothing went wrong."
    headline = run.sentences[0]
    has_only_the_fault = len(run.outcome.states_s) == 1
    return f"{headline} Nothing else went wrong." if has_only_the_fault else headline


def format_setting(dial: Dial) -> str:
    """Return the heading that all positions share, such as `The disk on C stalls for VALUE`."""
    return dial.file.format_heading("VALUE", dial.positions[dial.start_index].target)


def format_caption(chain: Chain) -> str:
    """Return the dial's own text after the name of a chain's host model, or ""."""
    return chain.dial.file.captions.get(chain.model, "").replace("{filesystem}", chain.filesystem.label)


def describe_limit(experiment: DialExperiment, model: HostModel) -> str:
    """Return the sentences that state a host model's limit, or "" if the dial's values can't be ordered."""
    if not experiment.dial.indexes_by_size:
        return ""
    name = f"{model.value.capitalize()} limit" if len(experiment.chains) > 1 else "Limit"
    limit = experiment.find_limit(model)
    if limit is None:
        undecided = next((chain for chain in experiment.list_chains_by_size(model) if not chain.has_passed), None)
        if undecided is not None and undecided.error:
            return f"{name}: unknown, because a run with {undecided.position.label} was abandoned."
        return f"{name}: not known yet."
    passed, failed = limit
    if failed is None:
        assert passed is not None
        return f"{name}: not reached. The largest value, {passed.position.label}, passed all {len(passed.runs)} runs."
    state = min((domino.state for run in failed.failed_runs for domino in run.fallen), key=get_rank)
    failure = f"failed {format_share(len(failed.failed_runs), len(failed.runs))} ({format_domino(Domino(state), '')})"
    if passed is None:
        return f"{name}: exceeded. Even the smallest value, {failed.position.label}, {failure}."
    return f"{name}: {passed.position.label} passed all {len(passed.runs)} runs. {failed.position.label} {failure}."


def describe_position(experiment: DialExperiment) -> str:
    """Return the selected position and its results so far, for screen readers."""
    chains = filter(describe_result, experiment.chains)
    results = [f"{chain.model.value.capitalize()} model: {describe_result(chain)}" for chain in chains]
    limit = describe_limit(experiment, experiment.chain.model)
    setting = f"{experiment.chain.position.heading} ({experiment.dial.cluster_description})."
    return " ".join([setting, *results, *iter_warnings(experiment.chain), limit]).rstrip()


def iter_warnings(chain: Chain) -> Iterator[str]:
    """Yield warnings about other outcomes and close calls, which the worst run's dominoes don't show."""
    by_ending = group_by((run.outcome for run in chain.runs), classify_ending)
    has_different_victims = len({run.outcome.fenced for run in chain.runs}) > 1
    do_runs_differ = len(by_ending) > 1 or has_different_victims
    if do_runs_differ or any(_exceeds_dominoes(chain, run) for run in chain.runs):
        for ending in sorted(by_ending, reverse=True):
            outcomes = by_ending[ending]
            letters_by_name = outcomes[0].letters
            clauses = describe_ending(outcomes, letters_by_name.__getitem__)
            yield format_sentence(f"in {format_share(len(outcomes), len(chain.runs))}, {join_clauses(clauses)}")
    worst = chain.worst_run
    limit = chain.next_limit
    is_shown_by_domino = limit is not None and limit.state in FENCING_STATES and not chain.dial.file.disk_verdicts
    if worst is not None and is_close_call(worst.outcome) and not is_shown_by_domino:
        victims = "more nodes" if worst.outcome.fenced else "a node"
        yield f"This was a close call. With other timing, {victims} might be fenced."
    if worst is not None and worst.outcome.verdict is not None:
        yield from filter(None, [describe_observation(worst.outcome.verdict.observed_s)])
        yield from Caveats(unsupported=worst.outcome.unsupported).describe()


def list_caveat_lines(chain: Chain) -> list[str]:
    """Return what a chain's first run assumes and doesn't model. The chain's warnings say what is unsupported."""
    return list(chain.runs[0].caveats._replace(unsupported=()).describe()) if chain.runs else []


def _exceeds_dominoes(chain: Chain, run: DialRun) -> bool:
    """Return whether a run's outcome is worse than any that the dial's configured dominoes can show."""
    has_lost_node = bool(run.outcome.removed or run.outcome.without_quorum_s)
    # A lower rank is worse.
    shows_loss = any(get_rank(domino.state) <= get_rank(State.SEPARATED) for domino in run.fallen)
    has_extra_domino = len(run.dominoes) > len(chain.states)
    return has_extra_domino or (has_lost_node and not shows_loss)


def describe_progress(chain: Chain) -> str:
    """Return a sentence that reports the progress of an unfinished chain's runs."""
    return f"The result isn't final yet ({len(chain.runs)} of {chain.run_count} runs simulated)."


def describe_disk(chain: Chain) -> str:
    """Return the verdict on a disk, what other timing can change, and what the verdict assumes."""
    warnings = () if is_fenced(chain) else iter_warnings(chain)  # The verdict already reports a fencing.
    return " ".join([describe_result(chain) or describe_progress(chain), *warnings, describe_assumptions(chain)])


def choose_note(experiment: DialExperiment) -> str:
    """Return the remarks about the selected position, starting with the most important one."""
    chain = experiment.chain
    model = f"{chain.model.value.capitalize()} model:" if len(experiment.chains) > 1 else ""
    if experiment.dial.file.disk_verdicts:
        omissions = Caveats(not_modeled=chain.runs[0].caveats.not_modeled).describe() if chain.runs else ()
        return " ".join(filter(None, [model, describe_disk(chain), describe_caveat(chain), *omissions]))
    sentences = list(iter_warnings(chain))
    if sentences:
        sentences.insert(0, model)
    if unfinished := [other for other in experiment.chains if not other.is_final]:
        sentences.append(describe_progress(unfinished[0]))
    elif not sentences and chain.next_limit and chain.next_limit.is_close_call:
        sentences.append("A close call means that the domino might fall with other timing.")
    remarks = " ".join(filter(None, sentences))
    caveats = list_caveat_lines(chain)
    return " ".join(filter(None, [remarks, *caveats] if remarks else [*caveats, experiment.dial.file.note]))
