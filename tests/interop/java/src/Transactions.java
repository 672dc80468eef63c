import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ApplicationRecoverableException;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Transactions of Java's producer (protocol v2) and of Kafka Streams, for test_transactions.py.
 * main(BOOTSTRAP, NAME) runs one check. In a cluster, the checks move all leaders as they go.
 */
public class Transactions {
    static final Map<String, Checks.Body> ALL = Map.of(
        "records", Transactions::records, "offsets", Transactions::offsets,
        "fencing", Transactions::fencing, "timeout", Transactions::timeout,
        "streams", Transactions::streams);

    public static void main(String[] args) throws Exception {
        Checks.run(args[0], args[1], ALL.get(args[1]));
    }

    /** An open transaction holds back a later one that is committed. Each end bumps the epoch. */
    static void records(Checks c) throws Exception {
        String topic = c.topic("t", 1);
        var first = producer(c, "first");
        var second = producer(c, "second");
        begin(first, topic, "aborted");
        begin(second, topic, "committed");
        second.commitTransaction();
        moveLeaders(c);
        var partition = new TopicPartition(topic, 0);
        var ends = reader(c, topic).endOffsets(List.of(partition));
        Checks.same(0L, ends.get(partition), "the last stable offset");
        first.abortTransaction();
        begin(first, topic, "last");
        first.commitTransaction();
        expect(c, topic, "committed", "last");
        String id = c.name + "first";
        var described = Checks.get(c.admin.describeTransactions(List.of(id)).description(id));
        Checks.same(2, described.producerEpoch(), "the epoch after two v2 transactions");
    }

    /** KIP-447: pending offsets are not served, and a former member cannot commit. */
    static void offsets(Checks c) throws Exception {
        String topic = c.topic("t", 1);
        var partition = new TopicPartition(topic, 0);
        c.fill(topic, 0, 3);
        var member = c.consumer("group.id", c.name);
        member.subscribe(List.of(topic));
        Checks.read(member, 3);
        var membership = member.groupMetadata();
        var producer = producer(c, "");
        var offsets = Map.of(partition, new OffsetAndMetadata(2));
        producer.beginTransaction();
        producer.sendOffsetsToTransaction(offsets, membership);
        member.close();
        moveLeaders(c);
        var observer = c.consumer("group.id", c.name);
        Checks.fails(TimeoutException.class,
            () -> observer.committed(offsets.keySet(), Duration.ofMillis(500)));
        producer.commitTransaction();
        Checks.same(offsets, observer.committed(offsets.keySet()), "the committed offsets");

        producer.beginTransaction();
        var later = Map.of(partition, new OffsetAndMetadata(3));
        fails(CommitFailedException.class,
            () -> producer.sendOffsetsToTransaction(later, membership));
        producer.abortTransaction();
        Checks.same(offsets, observer.committed(offsets.keySet()), "the offsets after an abort");
    }

    static void fencing(Checks c) throws Exception {
        String topic = c.topic("t", 1);
        var zombie = producer(c, "");
        begin(zombie, topic, "zombie");
        moveLeaders(c);
        var successor = producer(c, "");
        begin(successor, topic, "successor");
        fails(ProducerFencedException.class, zombie::commitTransaction);
        successor.commitTransaction();
        expect(c, topic, "successor");
    }

    /** KAFKA-20785: a commit that loses to the timeout gets a fencing error. */
    static void timeout(Checks c) throws Exception {
        String topic = c.topic("t", 1);
        var slow = c.producer("transactional.id", c.name, "transaction.timeout.ms", 1000);
        slow.initTransactions();
        slow.beginTransaction();
        // On a slow machine this batch already loses, and the commit reports that.
        slow.send(new ProducerRecord<>(topic, Checks.bytes("late")));
        slow.flush();
        moveLeaders(c);
        c.fill(topic, 0, 1);
        expect(c, topic, "0");
        fails(ApplicationRecoverableException.class, slow::commitTransaction);
    }

    /** Counts over a repartition topic. A thread crashes, and each count still appears once. */
    static void streams(Checks c) throws Exception {
        String input = c.topic("in", 2), output = c.topic("out", 1);
        var crashed = new AtomicBoolean();
        var dirty = c.consumer();
        dirty.assign(List.of(new TopicPartition(output, 0)));
        var builder = new StreamsBuilder();
        var counts = builder.<String, String>stream(input).groupBy((key, value) -> "all")
            .count(Materialized.as(Materialized.StoreType.IN_MEMORY))
            .toStream().mapValues(count -> Long.toString(count));
        counts.to(output);
        counts.foreach((key, count) -> {
            if (count.equals("150") && !crashed.getAndSet(true)) {
                // The output must be in the log, so that there is something to abort.
                for (int polls = 0, read = 0; polls < 100 && read < 150; polls++) {
                    read += dirty.poll(Duration.ofMillis(100)).count();
                }
                throw new IllegalStateException("a deliberate crash");
            }
        });
        Path state = Files.createTempDirectory("streams");
        c.keep(() -> Utils.delete(state.toFile()));
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", c.bootstrap, "application.id", c.name,
            "processing.guarantee", "exactly_once_v2", "state.dir", state.toString(),
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class, "statestore.cache.max.bytes", 0,
            "session.timeout.ms", 3000, "heartbeat.interval.ms", 100, "fetch.max.wait.ms", 50));
        var streams = c.keep(new KafkaStreams(builder.build(), config));
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
        var reader = reader(c, output);
        for (int done = 0; done < 300; done += 100) {
            c.fill(input, 0, 50);
            if (done > 0) moveLeaders(c);
            c.fill(input, 1, 50);
            var read = Checks.values(Checks.read(reader, 100));
            Checks.same(Checks.numbers(done + 1, done + 101), read, "the counts");
        }
        streams.close();
        Checks.holds(crashed.get(), "no thread crashed");
        c.fill(output, 0, 1);
        Checks.same(List.of("0"), Checks.values(Checks.read(reader, 1)), "after the last count");
    }

    static KafkaProducer<byte[], byte[]> producer(Checks c, String suffix) {
        var producer = c.producer("transactional.id", c.name + suffix, "retry.backoff.ms", 10);
        producer.initTransactions();
        return producer;
    }

    static void begin(KafkaProducer<byte[], byte[]> producer, String topic, String value)
            throws Exception {
        producer.beginTransaction();
        Checks.get(producer.send(new ProducerRecord<>(topic, Checks.bytes(value))));
    }

    static KafkaConsumer<byte[], byte[]> reader(Checks c, String topic) {
        var reader = c.consumer("isolation.level", "read_committed");
        reader.assign(List.of(new TopicPartition(topic, 0)));
        return reader;
    }

    static void expect(Checks c, String topic, String... values) {
        var read = Checks.read(reader(c, topic), values.length);
        Checks.same(List.of(values), Checks.values(read), "the committed records");
    }

    static void fails(Class<? extends Exception> kind, Runnable call) {
        Checks.fails(kind, () -> {
            call.run();
            return "no error";
        });
    }

    /** Moves the leaders of this check's topics, and all coordinators, to the next node. */
    static void moveLeaders(Checks c) throws Exception {
        int size = Checks.get(c.admin.describeCluster().nodes()).size();
        if (size == 1) return;
        var all = c.admin.listTopics(new ListTopicsOptions().listInternal(true));
        var names = new ArrayList<>(Checks.get(all.names()));
        names.removeIf(name -> !name.startsWith(c.name) && !name.startsWith("__"));
        Map<TopicPartition, Optional<NewPartitionReassignment>> moves = new HashMap<>();
        for (var topic : Checks.get(c.admin.describeTopics(names).allTopicNames()).values()) {
            for (var partition : topic.partitions()) {
                int leader = partition.replicas().get(0).id();
                var replicas = IntStream.range(leader, leader + size).mapToObj(i -> i % size + 1);
                moves.put(new TopicPartition(topic.name(), partition.partition()),
                    Optional.of(new NewPartitionReassignment(replicas.toList())));
            }
        }
        Checks.get(c.admin.alterPartitionReassignments(moves).all());
        Checks.until("the new leaders", () -> c.admin
            .electLeaders(ElectionType.PREFERRED, moves.keySet()).partitions()
            .toCompletionStage().toCompletableFuture().join().values().stream()
            .flatMap(Optional::stream).allMatch(e -> e instanceof ElectionNotNeededException));
    }
}
