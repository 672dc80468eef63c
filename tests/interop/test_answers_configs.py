"""Settings of topics, brokers and groups: this node answers what Apache Kafka answers. Values that
a broker was started with are its own and are not compared. judge.py has the rules."""

import pytest
from judge import ask, both, judge, topic, with_wanted

TOPIC, BROKER = 2, 4
SET, DELETE, APPEND, SUBTRACT = range(4)
# The Kafka under comparison is 4.3.
ADDED_IN_4_4 = ("errors.deadletterqueue.", "max.decompressed.message.bytes", "remote.copy.lag.")


def describe(kind, name, *keys, version=range(1, 5), only=None, **more):
    resource = {"ResourceType": kind, "ResourceName": name}
    resource["ConfigurationKeys"] = list(keys) if keys else None
    return ask("DescribeConfigs", version, Resources=[resource], only=only, **more)


def names(answer):
    """All settings but those that Kafka cannot have."""
    found = [(r["ErrorCode"], [c["Name"] for c in r["Configs"]]) for r in answer["Results"]]
    return [
        (code, sorted(n for n in all_ if not n.startswith(("wellhead.", *ADDED_IN_4_4))))
        for code, all_ in found
    ]


def alter(kind, name, *changes, version=None, **more):
    configs = [{"Name": n, "ConfigOperation": o, "Value": v} for n, o, v in changes]
    resource = {"ResourceType": kind, "ResourceName": name, "Configs": configs}
    return ask("IncrementalAlterConfigs", version, Resources=[resource], **more)


def replace(kind, name, *settings, **more):
    configs = [{"Name": n, "Value": v} for n, v in settings]
    resource = {"ResourceType": kind, "ResourceName": name, "Configs": configs}
    return ask("AlterConfigs", None, Resources=[resource], **more)


def heard(n):
    """Kafka's broker hears of changes after they were answered, in order: so before a new topic."""
    return topic(f"~later{n}")


CASES = {
    "a topic's settings": [
        topic("~a", retention_ms=5000),
        describe(TOPIC, "~a", "retention.ms", "cleanup.policy"),
        describe(TOPIC, "~a", "retention.ms", "retention.ms"),
        describe(TOPIC, "~a", "no.such"),
        ask(
            "DescribeConfigs",
            4,
            Resources=[{"ResourceType": TOPIC, "ResourceName": "~a", "ConfigurationKeys": []}],
            only=names,
        ),
        describe(TOPIC, "~a", version=4, only=names),
    ],
    "settings of what is not there": [
        *(describe(TOPIC, n) for n in ("~no", "", "a b")),
        *(describe(BROKER, n, "num.io.threads") for n in ("7", "x", "-1")),
        *(describe(k, "~no") for k in (0, 1, 3, 99)),
        ask("DescribeConfigs", range(1, 5), Resources=[]),
    ],
    "change one by one": [
        topic("~a"),
        *(
            alter(TOPIC, "~a", *changes)
            for changes in (
                [("retention.ms", SET, "7")],
                [("retention.ms", SET, "x")],
                [("retention.ms", SET, None)],
                [("retention.ms", SET, "")],
                [("retention.ms", SET, "-2")],
                [("retention.ms", APPEND, "7")],
                [("retention.ms", DELETE, None)],
                [("retention.ms", DELETE, "x")],
                [("retention.ms", SET, "7"), ("retention.ms", SET, "8")],
                [("no.such", SET, "7")],
                [("no.such", DELETE, None)],
                [("cleanup.policy", SET, "detele")],
                [("cleanup.policy", SET, "compact")],
                [("cleanup.policy", APPEND, "delete")],
                [("cleanup.policy", SUBTRACT, "compact")],
                [("cleanup.policy", SUBTRACT, "delete")],
                [("", SET, "7")],
                [],
            )
        ),
        heard(1),
        describe(TOPIC, "~a", "retention.ms", "cleanup.policy", version=4),
        alter(TOPIC, "~a", ("retention.ms", SET, "99"), ValidateOnly=True),
        describe(TOPIC, "~a", "retention.ms", version=4),
        *(alter(TOPIC, n, ("retention.ms", SET, "7")) for n in ("~no", "a b")),
        *(alter(k, "~a", ("retention.ms", SET, "7")) for k in (0, 1, 99)),
    ],
    "change all at once": [
        topic("~a", retention_ms=5000),
        replace(TOPIC, "~a", ("retention.bytes", "7")),
        heard(1),
        describe(TOPIC, "~a", "retention.ms", "retention.bytes", version=4),
        replace(TOPIC, "~a", ("retention.bytes", None)),
        replace(TOPIC, "~a", ("no.such", "7")),
        replace(TOPIC, "~a"),
        heard(2),
        describe(TOPIC, "~a", "retention.ms", "retention.bytes", version=4),
        replace(TOPIC, "~no", ("retention.bytes", "7")),
    ],
}


@pytest.mark.parametrize("case", CASES)
def test_configs(both, case):
    judge(both, *with_wanted(CASES[case]))
