"""Runs a function in a process of its own, so that it can change its user, and a hung mount cannot stop the test."""
import multiprocessing
import os
import traceback

from lib import Failure


def in_child(function, *arguments, user=None, limit=600):
    receiver, sender = multiprocessing.Pipe(duplex=False)

    def main():
        try:
            if user:
                os.setgroups(user.groups)
                os.setresgid(user.gid, user.gid, user.gid)
                os.setresuid(user.uid, user.uid, user.uid)
            sender.send((function(*arguments), None))
        except Exception:
            sender.send((None, traceback.format_exc()))

    process = multiprocessing.get_context("fork").Process(target=main)
    process.start()
    sender.close()
    try:
        if not receiver.poll(limit):
            raise Failure(f"{function.__name__}: not done after {limit} s")
        result, error = receiver.recv()
    finally:
        receiver.close()
        process.kill()
        process.join(10)
    if error:
        raise RuntimeError(error)
    return result
