"""Tests against real daemons, which run in private namespaces that end with the test.

Interoperability of a totemviz node with real corosync:
    test_mixed_ring    Adds a totemviz node to a real ring and compares what the nodes see.
    mixed_ring         The network, the nodes, and the sequence of failures.
    corosync_node      A node that runs Debian's corosync.
    totemviz_node      A node that runs totemviz's state machines on a UDP socket (see knet_link).
    cpg_member         The CPG client that both types of node run.

Correctness of the fixes that `totemviz lint` suggests:
    test_lint_advice   Applies the fixes from `totemviz lint` and checks them with real daemons.
    validate_confs     Checks which corosync.conf files the real corosync accepts.
    quorum_probe       Checks whether real clusters are quorate.

Quorum options across reloads:
    test_quorum_reloads   Compares the simulator with real corosync.
    reload_probe          Reloads a series of files in real clusters.

`qdevice_recorder` records the behavior of a real QDevice. `namespaces` starts commands in private namespaces.
"""
