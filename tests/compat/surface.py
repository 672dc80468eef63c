"""The public surface of this checkout, and the lists of what it was. Run it to add what is new.

A list has a name and its signature a line. A name that is gone or has another signature is a break,
a new one is none. Nothing here takes a name away: a break that is wanted is a line deleted by hand,
in a commit that says why.
"""

import json
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import read_c
import read_command
import read_meaning
import read_rust
import read_rust_types
from kit import CHECKOUT, HERE, WELLHEAD, run

LISTS = HERE / "names"
GO_PACKAGES = ["kafka", "streams", "sqldriver", "schemaregistry"] + [
    f"schemaregistry/{name}"
    for name in (
        *("rest", "cache", "rules/cel", "rules/jsonata", "serde"),
        *("serde/avro", "serde/avrov2", "serde/jsonschema", "serde/protobuf"),
    )
]

Names = dict[str, str]


def python() -> Names:
    names: Names = json.loads(run(sys.executable, HERE / "read_python.py"))
    return names


def go(checkout: Path = CHECKOUT) -> Names:
    folders = [checkout / "go" / package for package in GO_PACKAGES]
    names = lines(run("go", "run", HERE / "read_go.go", *folders))
    names["kafka.Version"] = names["kafka.Version"].split(" =")[0]  # each release has its own value
    return names


def results(name: str) -> Names:
    """The results of expressions: a name alone does not hold what a function computes."""
    expressions = sorted({*load(f"{name}.txt"), *read_meaning.offered(CHECKOUT, name)})
    with tempfile.TemporaryDirectory() as folder:
        return read_meaning.read(WELLHEAD, name, expressions, Path(folder) / "data")


#: How each list is read from this checkout.
READ: dict[str, Callable[[], Names]] = {
    "command.txt": lambda: read_command.read(WELLHEAD),
    "python.json": python,
    "c.txt": lambda: read_c.read(CHECKOUT / "ffi/include/wellhead.h"),
    "go.txt": go,
    "rust.txt": lambda: read_rust.read(CHECKOUT),
    "rust-unnamed.txt": lambda: read_rust_types.unnamed(CHECKOUT),
    "meaning.txt": lambda: results("meaning"),
    "functions.txt": lambda: results("functions"),
    "tables.txt": lambda: lines(run(WELLHEAD.with_name("compat-tables"))),
}
#: A name that is `#[doc(hidden)]` does not become stable, but stays so if it is listed already.
DOCUMENTED: dict[str, Callable[[], Names]] = {
    "rust.txt": lambda: read_rust.read(CHECKOUT, read_rust.HIDDEN),
    "rust-unnamed.txt": lambda: read_rust_types.unnamed(CHECKOUT, read_rust.HIDDEN),
}


def lines(text: str) -> Names:
    return dict(line.split("\t", 1) for line in text.splitlines())


def load(name: str) -> Names:
    text = (LISTS / name).read_text()
    names: Names = json.loads(text) if name.endswith(".json") else lines(text)
    return names


def save(name: str, names: Names) -> None:
    if name.endswith(".json"):
        text = json.dumps(names, indent=0, sort_keys=True) + "\n"
    else:
        text = "".join(f"{name}\t{what}\n" for name, what in sorted(names.items()))
    (LISTS / name).write_text(text)


def breaks(old: Names, new: Names) -> list[str]:
    found = []
    for name, was in old.items():
        now = new.get(name)
        if now is None:
            found.append(f"gone: {name} ({was})")
        elif name.endswith(", least") and float(now) <= float(was):
            continue  # more is allowed than before
        elif name.endswith(", most") and float(now) >= float(was):
            continue
        elif now != was:
            found.append(f"changed: {name}: was {was}, is {now}")
    return found


def main() -> None:
    for name, read in READ.items():
        old, new = load(name), read()
        if found := breaks(old, new):
            sys.exit("\n".join([f"{name} has breaks; nothing was added to it:", *found]))
        if name in DOCUMENTED:
            new = {key: new[key] for key in new.keys() & {*old, *DOCUMENTED[name]()}}
        save(name, new)
        print(f"{name}: {len(old)} names, {len(new.keys() - old.keys())} added")


if __name__ == "__main__":
    main()
