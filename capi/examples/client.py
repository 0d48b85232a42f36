"""Sends a line to an echo server and prints the answer, by ctypes:

    LIBOS=catnap python3 client.py 10.77.0.2 7 hello

If the library is not found, run ldconfig, or set LD_LIBRARY_PATH to its directory.
"""

import os
import socket
import struct
import sys
from ctypes import CDLL, Structure, byref, c_char, c_int32, c_int64, c_size_t, c_uint32, c_uint64, c_void_p, memmove, string_at


class Segment(Structure):  # demi_sgaseg_t
    _pack_, _layout_ = 1, "ms"
    _fields_ = [("metadata", c_void_p), ("bytes", c_void_p), ("len", c_uint32)]


class Array(Structure):  # demi_sgarray_t
    _pack_, _layout_ = 1, "ms"
    _fields_ = [("numsegs", c_uint32), ("segments", Segment * 20), ("addr", c_char * 16)]


class Result(Structure):  # demi_qresult_t
    _pack_, _layout_ = 1, "ms"
    _fields_ = [("opcode", c_int32), ("qd", c_int32), ("token", c_uint64), ("error", c_int64), ("sga", Array)]


demi = CDLL("libdemikernel.so")
demi.demi_sgaalloc.restype = Array


def check(error):
    if error:
        raise OSError(error, os.strerror(error))


def run(operation, *args):
    """Starts an operation, and waits for its result."""
    token, result = c_uint64(), Result()
    check(operation(byref(token), *args))
    check(demi.demi_wait(byref(result), token, None))
    check(result.error)
    return result


def main(host, port, line):
    qd = c_int32()
    check(demi.demi_init(None))
    check(demi.demi_socket(byref(qd), socket.AF_INET, socket.SOCK_STREAM, 0))
    addr = struct.pack("=H", socket.AF_INET) + struct.pack("!H4s8x", int(port), socket.inet_aton(host))
    run(demi.demi_connect, qd, addr, len(addr))

    message = line.encode() + b"\n"
    sga = demi.demi_sgaalloc(c_size_t(len(message)))
    memmove(sga.segments[0].bytes, message, len(message))
    run(demi.demi_push, qd, byref(sga))
    check(demi.demi_sgafree(byref(sga)))

    answer = b""
    while len(answer) < len(message):
        sga = run(demi.demi_pop, qd).sga
        piece = b"".join(string_at(s.bytes, s.len) for s in sga.segments[: sga.numsegs])
        check(demi.demi_sgafree(byref(sga)))
        if not piece:
            sys.exit("the server has closed the connection")
        answer += piece
    check(demi.demi_close(qd))
    sys.stdout.buffer.write(answer)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit("usage: client.py ADDRESS PORT LINE")
    main(*sys.argv[1:])
