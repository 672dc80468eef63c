"""JSON's text: with orjson where it is installed, and as small without it."""

import json
from typing import Any, Union

try:
    import orjson as _orjson  # type: ignore[import-not-found,unused-ignore]

    _HAS_ORJSON = True
except Exception:  # a library that does not load is one that is not there
    _HAS_ORJSON = False


def _json_loads(data: Union[str, bytes, bytearray]) -> Any:
    return _orjson.loads(data) if _HAS_ORJSON else json.loads(data)


def _json_dumps(obj: Any) -> str:
    if _HAS_ORJSON:
        text: str = _orjson.dumps(obj).decode()
        return text
    return json.dumps(obj, separators=(",", ":"), ensure_ascii=False)
