"""The README's example runs word for word."""

import os
import re
import subprocess
from pathlib import Path

README = (Path(__file__).parents[2] / "README.md").read_text()


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", README, re.M | re.S)


def test_its_sql_prints_what_the_page_shows(tmp_path):
    lines = "".join(blocks("sh")).splitlines()
    [prompt] = [line for line in lines if line.startswith("wellhead shell")]
    [script], [shown] = blocks("sql"), blocks("text")
    command = [os.environ["WELLHEAD_BIN"], *prompt.split()[1:]]
    done = subprocess.run(command, cwd=tmp_path, input=script, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (0, shown), done.stderr
