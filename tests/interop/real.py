"""A real node: Debian's corosync, and a client of it by way of its own library (``corosync/cpg.h``)."""

from __future__ import annotations

import ctypes as c
import subprocess
import sys
import time
from typing import Any

from tests.interop.member import GROUP, Member

OK, NOBODY_THERE, TRY_AGAIN = 1, 2, 6
DISPATCH_ALL, AGREED = 2, 2
MODEL, TELL_FIRST_RING = 1, 1


class Name(c.Structure):
    _fields_ = (("length", c.c_uint32), ("value", c.c_char * 128))


class RingId(c.Structure):
    _fields_ = (("rep", c.c_uint32), ("seq", c.c_uint64))


class Piece(c.Structure):
    _fields_ = (("base", c.c_char_p), ("length", c.c_size_t))


Deliver = c.CFUNCTYPE(None, c.c_uint64, c.c_void_p, c.c_uint32, c.c_uint32, c.c_void_p, c.c_size_t)
Group = c.CFUNCTYPE(None, c.c_uint64, *[c.c_void_p, c.c_void_p, c.c_size_t], *[c.c_void_p, c.c_size_t] * 2)
Ring = c.CFUNCTYPE(None, c.c_uint64, RingId, c.c_uint32, c.POINTER(c.c_uint32))


class Model(c.Structure):
    _fields_ = (("model", c.c_int), ("deliver", Deliver), ("group", Group), ("ring", Ring), ("flags", c.c_uint))


def main(conf: str) -> None:
    subprocess.Popen(["corosync", "-f", "-c", conf])
    cpg, member, handle = c.CDLL("libcpg.so.4"), Member(), c.c_uint64()
    model = Model(
        MODEL,
        Deliver(lambda _h, _g, nodeid, _pid, data, size: member.hears(nodeid, c.string_at(data, size))),
        Group(lambda _h, _g, _members, size, *_: member.sees_group(size)),
        Ring(lambda _h, ring, size, nodes: member.sees_ring(f"{ring.rep:x}.{ring.seq:x}", nodes[:size])),
        TELL_FIRST_RING,
    )

    def insist(call: Any, *arguments: Any) -> None:
        """The daemon is not there yet, or the ring is just changing."""
        while (error := call(*arguments)) != OK:
            assert error in (NOBODY_THERE, TRY_AGAIN), error
            time.sleep(0.02)

    insist(cpg.cpg_model_initialize, c.byref(handle), MODEL, c.byref(model), None)
    insist(cpg.cpg_join, handle, c.byref(Name(len(GROUP), GROUP.encode())))
    while cpg.cpg_dispatch(handle, DISPATCH_ALL) == OK:
        for message in member.speaks():
            insist(cpg.cpg_mcast_joined, handle, AGREED, c.byref(Piece(message, len(message))), 1)
        time.sleep(0.01)


main(sys.argv[1])
