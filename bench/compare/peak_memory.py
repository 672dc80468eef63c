"""The peak resident memory of the calling process."""

import re
from pathlib import Path


def peak_memory_mb() -> float:
    """Reads VmHWM, because `ru_maxrss` inherits the parent's peak across exec."""
    status = Path("/proc/self/status").read_text()
    return int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) / 1024
