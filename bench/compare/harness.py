"""Building blocks of the figures: loads, CPU accounting, and engines that stay warm."""

import ctypes
import json
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import saturation
from common import BUILD, Wellhead, run

Result = dict[str, float]


def wellhead(address: str, *args: object, **options: object) -> str:
    """Runs the measured command as a client."""
    return str(run([Wellhead.binary, "-b", address, *args], **options))


def catch_up(db: Any, view: str) -> None:
    """Waits until a stored view has committed its input. The query reads no rows."""
    db.execute(f"SELECT count(*) FROM {view} WHERE false")


def fixed_rate(address: str, topic: str, rate: int, seconds: int, linger_ms: int = 0) -> Result:
    """The acknowledgement latency of 100-byte records, checked for saturation."""
    load = ["bench", "produce", "--topic", topic, "--rate", rate, "-n", rate * seconds, "-s", 100]
    report = json.loads(wellhead(address, "--json", "-X", f"linger.ms={linger_ms}", *load))
    latency = report["latency"]
    result = {key.replace("_us", "_ms"): us / 1000 for key, us in latency["due"].items()}
    result["drain_s"] = report["seconds"] - seconds
    if "sent" in latency:  # Releases before 0.3.0 do not report it.
        result["send_delay_ms"] = latency["sent"]["p99_us"] / 1000
    return saturation.check_latency(result, seconds, linger_ms)


def prefault_page_cache(size_bytes: int) -> None:
    """Writes and deletes a file. A hypervisor reclaims free pages, and their next use is slow."""
    block = bytes(1 << 20)
    with tempfile.TemporaryFile(dir=BUILD) as file:
        for _ in range(size_bytes * 5 // 4 // len(block)):
            file.write(block)


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process. Unlike the 10 ms ticks of /proc, it resolves an idle one."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"process {pid} has no CPU clock")
    return time.clock_gettime(clock.value)


def await_idle(cpu: Callable[[], float], cores: float, timeout_s: int = 60) -> str | None:
    """Waits for background work to end. Returns the reason to mark a figure with if it does not."""
    for _ in range(timeout_s):
        before = cpu()
        time.sleep(1)
        if cpu() - before < cores:
            return None
    return saturation.BACKLOG


def await_removal(directories: list[Path], topic: str, timeout_s: int = 60) -> None:
    """Waits until a deleted topic's files are gone. Their removal stalls the syncs of a disk."""
    deadline = time.monotonic() + timeout_s
    while left := [path for folder in directories for path in folder.glob(f"{topic}-[0-9]*")]:
        if time.monotonic() > deadline:
            raise SystemExit(f"{left[0]} is still there, {timeout_s} s after its topic's deletion")
        time.sleep(0.02)


@contextmanager
def resident(*command: object) -> Iterator[Callable[[str], Any]]:
    """A process that answers each line with a line of JSON, so that its JIT compiler stays warm."""
    pipe = subprocess.PIPE
    with subprocess.Popen(list(map(str, command)), stdin=pipe, stdout=pipe, text=True) as process:

        def request(line: str) -> Any:
            assert process.stdout
            print(line, file=process.stdin, flush=True)
            if response := process.stdout.readline():
                return json.loads(response)
            raise SystemExit(f"{command[-1]} exited while it ran: {line}")

        try:
            yield request
        finally:
            process.kill()
