"""The switches that a comparison with an older pmxcfs needs."""

from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks

PMXCFS_9_1_6 = PmxcfsQuirks(
    truncate_makes_size_without_data=True,
    rename_forgets_target_early=True,
    rejoin_on_kept_handle=True,
    writers_hang_in_error_mode=True,
)
