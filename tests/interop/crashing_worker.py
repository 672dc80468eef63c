"""The Python worker of examples/transfers, killed in place of its first commit.

    crashing_worker.py BOOTSTRAP NAME

It prints the number of ledger entries that the brokers acknowledged in the open transaction.
"""

import os
import signal
import sys
from pathlib import Path

from wellhead import Producer

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples/transfers/python"))
import transfers


class CrashingProducer(Producer):
    def begin_transaction(self):
        super().begin_transaction()
        self.errors = []

    def produce(self, *args, **kwargs):
        errors = self.errors
        super().produce(*args, **kwargs, on_delivery=lambda error, _: errors.append(error))

    def commit_transaction(self, timeout=-1):
        self.flush()
        print(self.errors.count(None), flush=True)
        os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    transfers.Producer = CrashingProducer
    transfers.work(*sys.argv[1:])
