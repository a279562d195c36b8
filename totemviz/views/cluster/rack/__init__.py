"""The rack, which draws each node as a wide server whose parts are boxes on one wire.

A change travels from left to right, and a stall backs up from right to left. The ring runs down through every corosync,
and messages travel inside its loop. Start with `boxes`, which lists the parts, and `picture`, which draws everything.
"""
