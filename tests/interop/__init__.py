"""What only real daemons can say. They live in namespaces, networks and disks of their own, which end with the test.

Is one of our nodes a real one?

    test_among_real_ones   puts it into a ring of real corosync daemons, and compares what the nodes saw
    cluster                the network, the nodes, and what happens to them
    real, ours             a node: corosync as Debian ships it, and totemviz' machines on a UDP socket
    member                 what both have to say in the ring, and how they tell what they hear

Does our advice hold?

    test_conf_advice       does what ``totemviz lint`` advises: taken gives each such file to corosync, votes has a
                           cluster for it
    test_recipes           plays a recipe of ``totemviz/recipes`` on nodes of Proxmox VE
    situations             when each recipe is needed, and what must be true afterwards (script: its steps)
    play, judge            does as the recipe says; finds what is not as it should be
    machines               the nodes, with their disks, cables, clocks, watchdogs and power switches
    node                   what a node has beside the real programs
    played                 what came of it, kept and told

apart begins a command in such namespaces.
"""
