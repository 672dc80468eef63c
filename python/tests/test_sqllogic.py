"""A connection gives the answers of PostgreSQL that tests/slt has recorded, on both engines."""

import pytest
import slt

import wellhead
from wellhead._wellhead import _use_datafusion

pytestmark = pytest.mark.filterwarnings("ignore::wellhead.dbapi.Warning")


@pytest.fixture(params=[pytest.param("datafusion", marks=pytest.mark.second_tier), "streams"])
def engine(request):
    is_used = request.param == "datafusion"
    assert _use_datafusion(is_used) or not is_used, "the module was built without DataFusion"
    yield request.param
    _use_datafusion(True)


@pytest.mark.parametrize("name", slt.FILES)
def test_answers(engine, name, tmp_path):
    wrong = []
    with wellhead.connect(tmp_path) as db:
        for record in slt.read("tables.slt") + slt.read(name):
            found = slt.answer(db, wellhead.dbapi.Error, record)
            if record.refused_by in (engine, "wellhead"):
                is_right = found != record and found.directive.startswith("statement error")
            else:
                is_right = found == record
            if not is_right:
                wrong.append(f"{record}\n==== but {engine} gives\n{found}")
    assert not wrong, "\n\n".join(wrong)
