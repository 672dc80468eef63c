"""Prints the license notices of the crates that packages link: licenses.py PACKAGE..."""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

REPO = Path(__file__).resolve().parent.parent
NOTICE = re.compile(r"licen[sc]e|copying|copyright|notice", re.I)


def cargo(*args: str) -> str:
    return subprocess.check_output(["cargo", *args, "--locked", "--quiet"], cwd=REPO, text=True)


def notices(crate: Path) -> set[str]:
    """Includes subfolders, because vendored C libraries have their own licenses."""
    files = (f for f in crate.rglob("*") if NOTICE.match(f.name) and f.suffix != ".rs")
    return {f.read_text("utf-8", errors="replace").strip() for f in files if f.is_file()}


def main(packages: list[str]) -> None:
    options = ["--prefix=none", "--edges=normal,no-proc-macro"]
    options += [f"--target={cpu}-unknown-linux-gnu" for cpu in ("x86_64", "aarch64")]
    tree = cargo("tree", *options, *(f"--package={name}" for name in packages))
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    lines = ["Wellhead includes these Rust crates, depending on the platform.", ""]
    crates_by_notice = defaultdict(list)
    for crate in json.loads(cargo("metadata", "--format-version=1"))["packages"]:
        name = f"{crate['name']} v{crate['version']}"
        if name in linked and crate["source"]:
            lines.append(f"{name}: {crate['license']} {crate['repository'] or ''}".strip())
            found = notices(Path(crate["manifest_path"]).parent)
            if not found:
                lines.append("  (its package has no license file; see its repository)")
            for notice in sorted(found):
                crates_by_notice[notice].append(name)
    for notice, names in crates_by_notice.items():
        lines += ["", "=" * 80, *names, "", notice]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    main(sys.argv[1:])
