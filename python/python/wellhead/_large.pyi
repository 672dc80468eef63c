from typing import Any


IPython: Any
ipython_display: Any
pandas: Any
polars: Any
pyarrow: Any
pyarrow_compute: Any
pyarrow_dataset: Any
