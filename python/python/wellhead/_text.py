"""Text tables that show control characters as escapes, so that data cannot command a terminal."""

from typing import List, Sequence

#: C0 and C1 controls, and the bidirectional overrides. The command escapes the same.
_UNSAFE = [*range(0x20), *range(0x7F, 0xA0), *range(0x202A, 0x202F), *range(0x2066, 0x206A)]
_ESCAPES = {c: " " if chr(c) in "\n\r\t" else f"\\u{{{c:x}}}" for c in _UNSAFE}


def printable(text: str) -> str:
    """The text on one line, without control characters."""
    return text.translate(_ESCAPES)


def table_lines(names: Sequence[str], rows: Sequence[Sequence[str]]) -> List[str]:
    """A header, a rule and the rows, in aligned columns."""
    lines = [[printable(cell) for cell in line] for line in [names, *rows]]
    widths = [max(map(len, column)) for column in zip(*lines)]
    lines.insert(1, ["-" * width for width in widths])
    return ["  ".join(v.ljust(w) for v, w in zip(line, widths)).rstrip() for line in lines]
