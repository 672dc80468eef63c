"""The transactional producers of other clients, behind one interface for test_transactions.py."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Coroutine
from typing import Any

import aiokafka
import confluent_kafka
import kafka
from client import PATIENCE
from clients import Franz, Remote, Sarama

TIMEOUT_MS = 300_000


class Transactor(ABC):
    """`name` is its transactional id, its topic and its group. Each call waits for its outcome."""

    sends_offsets = True

    def __init__(self, address: str, name: str) -> None:
        self.address, self.name = address, name

    @abstractmethod
    def step(self, step: str) -> None:
        """One of "begin", "commit" and "abort"."""

    @abstractmethod
    def send(self, partition: int, value: str) -> None: ...

    @abstractmethod
    def send_offset(self, offset: int) -> None:
        """Adds the group's offset in partition 0 to the transaction."""

    @abstractmethod
    def close(self) -> None: ...


class Librdkafka(Transactor):
    def __init__(self, address: str, name: str) -> None:
        super().__init__(address, name)
        config = {"bootstrap.servers": address, "log_level": 0, "retry.backoff.ms": 10}
        self.consumer = confluent_kafka.Consumer({**config, "group.id": name})
        config |= {"transactional.id": name, "transaction.timeout.ms": TIMEOUT_MS}
        self.producer = confluent_kafka.Producer(config)
        self.producer.list_topics(name, PATIENCE)  # Saves a second in the first send.
        self.producer.init_transactions(PATIENCE)

    def step(self, step: str) -> None:
        getattr(self.producer, f"{step}_transaction")(*([] if step == "begin" else [PATIENCE]))

    def send(self, partition: int, value: str) -> None:
        self.producer.produce(self.name, value, partition=partition)
        assert self.producer.flush(PATIENCE) == 0

    def send_offset(self, offset: int) -> None:
        offsets = [confluent_kafka.TopicPartition(self.name, 0, offset)]
        group = self.consumer.consumer_group_metadata()
        self.producer.send_offsets_to_transaction(offsets, group, PATIENCE)

    def close(self) -> None:
        self.consumer.close()
        del self.producer


class KafkaPython(Transactor):
    def __init__(self, address: str, name: str) -> None:
        super().__init__(address, name)
        self.producer = kafka.KafkaProducer(
            bootstrap_servers=address, transactional_id=name, transaction_timeout_ms=TIMEOUT_MS
        )
        self.producer.init_transactions()

    def step(self, step: str) -> None:
        getattr(self.producer, f"{step}_transaction")()

    def send(self, partition: int, value: str) -> None:
        self.producer.send(self.name, value.encode(), partition=partition).get(PATIENCE)

    def send_offset(self, offset: int) -> None:
        offsets = {kafka.TopicPartition(self.name, 0): kafka.OffsetAndMetadata(offset, "", -1)}
        self.producer.send_offsets_to_transaction(offsets, self.name)

    def close(self) -> None:
        self.producer.close(timeout=1)


class Aiokafka(Transactor):
    def __init__(self, address: str, name: str) -> None:
        super().__init__(address, name)
        self.loop = asyncio.new_event_loop()

        async def start() -> None:
            self.producer = aiokafka.AIOKafkaProducer(
                bootstrap_servers=address, transactional_id=name, transaction_timeout_ms=TIMEOUT_MS
            )
            await self.producer.start()

        self.wait(start())

    def wait(self, call: Coroutine[Any, Any, object]) -> None:
        self.loop.run_until_complete(asyncio.wait_for(call, PATIENCE))

    def step(self, step: str) -> None:
        self.wait(getattr(self.producer, f"{step}_transaction")())

    def send(self, partition: int, value: str) -> None:
        self.wait(self.producer.send_and_wait(self.name, value.encode(), partition=partition))

    def send_offset(self, offset: int) -> None:
        offsets = {aiokafka.TopicPartition(self.name, 0): offset}
        self.wait(self.producer.send_offsets_to_transaction(offsets, self.name))

    def close(self) -> None:
        self.wait(self.producer.stop())
        self.loop.close()


class GoTransactor(Transactor):
    """See go/transactions.go."""

    client: type[Remote]

    def __init__(self, address: str, name: str) -> None:
        super().__init__(address, name)
        self.remote = self.client(address.split(",")[0])
        self.remote.ask("init_transactions", name=name)

    def step(self, step: str, **arguments: object) -> None:
        self.remote.ask("transaction", name=step, topic=self.name, **arguments)

    def send(self, partition: int, value: str) -> None:
        self.step("send", partition=partition, value=value)

    def send_offset(self, offset: int) -> None:
        self.step("send_offset", group=self.name, offset=offset)

    def close(self) -> None:
        self.remote.close()


class FranzGo(GoTransactor):
    client = Franz
    # It commits only what it has consumed. Its own suite covers that.
    sends_offsets = False


class SaramaGo(GoTransactor):
    client = Sarama


ALL = [Librdkafka, KafkaPython, Aiokafka, FranzGo, SaramaGo]
