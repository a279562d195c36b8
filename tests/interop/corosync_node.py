"""A node that runs Debian's corosync, with a CPG client that uses libcpg (`corosync/cpg.h`)."""

import ctypes as c
import subprocess
import sys
import time
from typing import Any

from tests.interop.cpg_member import GROUP, CpgMember

CS_OK = 1
CS_ERR_LIBRARY = 2
CS_ERR_TRY_AGAIN = 6
CS_DISPATCH_ALL = 2
CPG_TYPE_AGREED = 2
CPG_MODEL_V1 = 1
CPG_MODEL_V1_DELIVER_INITIAL_TOTEM_CONF = 1


class CpgName(c.Structure):
    _fields_ = (("length", c.c_uint32), ("value", c.c_char * 128))


class CpgRingId(c.Structure):
    _fields_ = (("rep", c.c_uint32), ("seq", c.c_uint64))


class Iovec(c.Structure):
    _fields_ = (("base", c.c_char_p), ("length", c.c_size_t))


DeliverCallback = c.CFUNCTYPE(None, c.c_uint64, c.c_void_p, c.c_uint32, c.c_uint32, c.c_void_p, c.c_size_t)
ConfchgCallback = c.CFUNCTYPE(None, c.c_uint64, *[c.c_void_p, c.c_void_p, c.c_size_t], *[c.c_void_p, c.c_size_t] * 2)
TotemConfchgCallback = c.CFUNCTYPE(None, c.c_uint64, CpgRingId, c.c_uint32, c.POINTER(c.c_uint32))


class CpgModelData(c.Structure):
    _fields_ = (
        ("model", c.c_int),
        ("deliver", DeliverCallback),
        ("group", ConfchgCallback),
        ("ring", TotemConfchgCallback),
        ("flags", c.c_uint),
    )


def main(conf: str) -> None:
    subprocess.Popen(["corosync", "-f", "-c", conf])
    cpg = c.CDLL("libcpg.so.4")
    member = CpgMember()
    handle = c.c_uint64()
    model = CpgModelData(
        CPG_MODEL_V1,
        DeliverCallback(lambda _h, _g, nodeid, _pid, data, size: member.on_message(nodeid, c.string_at(data, size))),
        ConfchgCallback(lambda _h, _g, _members, size, *_: member.on_group_change(size)),
        TotemConfchgCallback(lambda _h, ring, size, nodes: member.on_ring(f"{ring.rep:x}.{ring.seq:x}", nodes[:size])),
        CPG_MODEL_V1_DELIVER_INITIAL_TOTEM_CONF,
    )

    def call_when_ready(call: Any, *arguments: Any) -> None:
        """Call a libcpg function, and wait while the daemon is starting or the membership is changing."""
        while (error := call(*arguments)) != CS_OK:
            assert error in (CS_ERR_LIBRARY, CS_ERR_TRY_AGAIN), error
            time.sleep(0.02)

    call_when_ready(cpg.cpg_model_initialize, c.byref(handle), CPG_MODEL_V1, c.byref(model), None)
    call_when_ready(cpg.cpg_join, handle, c.byref(CpgName(len(GROUP), GROUP.encode())))
    while cpg.cpg_dispatch(handle, CS_DISPATCH_ALL) == CS_OK:
        for message in member.next_messages():
            call_when_ready(cpg.cpg_mcast_joined, handle, CPG_TYPE_AGREED, c.byref(Iovec(message, len(message))), 1)
        time.sleep(0.01)


main(sys.argv[1])
