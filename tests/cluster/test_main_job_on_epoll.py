"""The main job where the kernel refuses io_uring, as on stock RHEL."""
import test_main_job
from lib import IS_ROOT, Skip
from test_without_io_uring import refuse_io_uring

SCENARIO = {"area": "store", "limit": 1200, "gate": True}


def run(context):
    if not IS_ROOT:
        raise Skip("only root may refuse system calls to a program that still may mount")
    refuse_io_uring()
    return test_main_job.run(context, partitioned="restored")
