"""Ctrl-C stops the work. Each join here would take hours, and occupies DataFusion's threads."""

import signal

import pytest


def test_joins_and_scans(python, tmp_path):
    ran = python(
        """
        import _thread, signal, sys, threading, pyarrow as pa, wellhead
        from wellhead import _executor, _topic_table

        signal.signal(signal.SIGINT, signal.default_int_handler)
        call, locks = _executor._call, {}

        def interrupting(program, *args):
            # Once per query: a cancelled one may still have a call in flight on another thread.
            if locks.setdefault(program, threading.Lock()).acquire(blocking=False):
                _thread.interrupt_main()
            return call(program, *args)

        def assert_interrupted(work):
            try:
                work()
            except KeyboardInterrupt:
                return
            raise AssertionError("the work finished")

        _executor._call = interrupting
        numbers = pa.table({"n": range(1_000_000), "k": pa.repeat(1, 1_000_000)})
        for on in ["true", "a.k = b.k", "a.n < b.k AND b.n < a.k", "a.k = b.k AND a.n < b.k"]:
            joined = wellhead.sql(f"SELECT a.n FROM t a JOIN t b ON {on} ORDER BY b.n, a.n LIMIT 1",
                                  t=numbers)
            assert_interrupted(joined.select("n").collect if on == "true" else joined.to_pylist)

        small = wellhead.sql("SELECT count(*) AS c FROM t a JOIN t b USING (n)", t=numbers[:9])
        assert_interrupted(small.to_pylist)
        assert small.to_pylist() == [{"c": 9}]

        with wellhead.Broker(sys.argv[1]) as broker:
            wellhead.load(numbers[:9], "t", key="n")
            for latest in (False, True):
                token = _topic_table._Cancellation()
                stream = wellhead.table("t", latest=latest)._scan(None, token)
                token.cancel()
                try:
                    pa.RecordBatchReader._import_from_c_capsule(stream).read_all()
                except pa.ArrowException as e:
                    print(e)
        assert signal.set_wakeup_fd(-1) == -1
        """,
        tmp_path / "data",
    )
    assert ran.returncode == 0 and ran.stdout.count("was cancelled") == 2, ran.stderr


@pytest.mark.parametrize("in_thread", [False, True])
def test_the_interpreter_exits_while_a_query_runs(python, tmp_path, in_thread):
    ran = python(
        """
        import _thread, signal, sys, threading, pyarrow as pa, wellhead
        from wellhead import _executor

        signal.signal(signal.SIGINT, signal.default_int_handler)
        call, once = _executor._call, threading.Lock()

        def interrupting(*args):
            if once.acquire(blocking=False):
                _thread.interrupt_main()
            return call(*args)

        db = wellhead.connect(sys.argv[1])
        db.load(pa.table({"n": range(100_000)}), "t")
        _executor._call = interrupting
        query = "SELECT count(*) FROM t a, t b WHERE (a.n * b.n) % 1000 = 7"
        if sys.argv[2] == "True":
            threading.Thread(target=db.execute, args=[query], daemon=True).start()
            while True:
                threading.Event().wait(0.01)
        db.execute(query)
        """,
        tmp_path / "data",
        in_thread,
    )
    assert ran.returncode == -signal.SIGINT and "KeyboardInterrupt" in ran.stderr, ran
