"""The tests of confluent-kafka-go's schema registry packages, run against ours instead of theirs.

They are fetched by Go's module proxy when they run, and laid beside a copy of `go/` in a temporary
folder, where they become tests of our packages: the import is exchanged. They need no broker and no
registry. All have to pass but those with `Encryption` in their name, which is not there.

Left out are tests of what their packages hold inside (`internal`), and of the package that we have
not (`rules/encryption`)."""

import json
import re
import shutil
from pathlib import Path

from test_confluent_go import MODULE, REPO, VERSION, go

OURS = "github.com/wellhead-io/wellhead/go"
FORMATS = ["avro", "avrov2", "jsonschema", "protobuf"]
PACKAGES = ["", "cache", "serde", *(f"serde/{name}" for name in FORMATS)]

# A name inside their package that their tests use.
GLUE = """package schemaregistry

const defaultResourceType = "topic"
"""

# Which of their files that are no tests the tests need.
BESIDE = ["testhelpers.go", "test/*.go", "test/avro/*.avsc"]


def without_encryption(text: str) -> str:
    """The file without the tests that encrypt: the rest does not need what they import."""
    test = r"^func Test\w*Encryption\w*\(t \*testing\.T\) \{\n.*?^\}\n"
    text = re.sub(test, "", text, flags=re.M | re.S)
    return re.sub(r'^.*"[^"]*/rules/encryption[^"]*"\n', "", text, flags=re.M)


def build(folder: Path) -> dict[str, list[str]]:
    """Lays the tests beside our packages; their names by package."""
    found = go("mod", "download", "-json", f"{MODULE}@{VERSION}", cwd=folder)
    if found.returncode != 0:
        from conftest import skip

        skip("the tests of confluent-kafka-go could not be fetched")
    theirs = Path(json.loads(found.stdout)["Dir"]) / "schemaregistry"
    ours = folder / "go"
    shutil.copytree(REPO / "go", ours, ignore=shutil.ignore_patterns("*_test.go", "lib"))
    (ours / "internal/cabi/lib").symlink_to(REPO / "go/internal/cabi/lib")
    (ours / "schemaregistry" / "glue_test.go").write_text(GLUE)
    names = {}
    files = [p for pattern in BESIDE for p in theirs.glob(pattern)]
    files += [p for package in PACKAGES for p in (theirs / package).glob("*_test.go")]
    for path in files:
        name = path.relative_to(theirs)
        text = path.read_text().replace(f'"{MODULE}/', f'"{OURS}/')
        if path.name.endswith("_test.go"):
            text = without_encryption(text)
            tests = re.findall(r"^func (Test\w+)\(t \*testing\.T\)", text, re.M)
            names.setdefault(str(name.parent), []).extend(tests)
        (ours / "schemaregistry" / name).parent.mkdir(parents=True, exist_ok=True)
        (ours / "schemaregistry" / name).write_text(text)
    return names


def run(folder: Path) -> dict[str, str]:
    """Runs them all; by name "" for one that passed, else what it said."""
    said = {}
    for package, tests in build(folder).items():
        args = ["-mod=mod", "-vet=off", "-json", "-timeout=300s", f"./schemaregistry/{package}"]
        done = go("test", *args, cwd=folder / "go")
        events = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        passed = {e["Test"] for e in events if e["Action"] == "pass" and "Test" in e}
        assert passed, f"{package}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
        for test in tests:
            text = "".join(e.get("Output", "") for e in events if e.get("Test") == test)
            said[test] = "" if test in passed else text[-2000:] or "it did not end"
    return said


def test_they_pass_with_our_packages(tmp_path):
    from conftest import need

    need("go"), need("cc")
    said = run(tmp_path)
    for name, text in said.items():
        if text:
            print(f"--- {name}\n{text}\n")
    assert [name for name, text in said.items() if text] == []
    assert len(said) > 100, "most of them are gone"


def test_the_page_of_missing_names_is_true():
    from conftest import need, skip

    need("go")
    shown = go("run", "./internal/surface", "-print", cwd=REPO / "go")
    if "could not be fetched" in shown.stderr:
        skip("confluent-kafka-go could not be fetched")
    assert shown.returncode == 0, shown.stderr
    page = (REPO / "docs/reference/confluent-kafka-go.md").read_text()
    assert shown.stdout == page, "`go run ./internal/surface` in go/ writes it"
