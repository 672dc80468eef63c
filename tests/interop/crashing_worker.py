"""The Python worker of examples/transfers, killed in place of its first commit.

    crashing_worker.py BOOTSTRAP NAME

It prints the ledger entries that the brokers acknowledged in the open transaction, one per line.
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
        self.acknowledged = []

    def produce(self, *args, **kwargs):
        acknowledged = self.acknowledged

        def on_delivery(error, message):
            if error is None:
                acknowledged.append(message.value())

        super().produce(*args, **kwargs, on_delivery=on_delivery)

    def commit_transaction(self, timeout=-1):
        self.flush()
        for entry in self.acknowledged:
            print(entry.decode(), flush=True)
        os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    transfers.Producer = CrashingProducer
    transfers.work(*sys.argv[1:])
