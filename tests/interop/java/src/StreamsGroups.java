import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.HostInfo;
import org.apache.kafka.streams.state.Stores;

/**
 * Kafka Streams with group.protocol=streams (KIP-1071), for test_streams_groups.py.
 * main(BOOTSTRAP) prints the application id. In a cluster, all leaders and coordinators move.
 */
public class StreamsGroups {
    public static void main(String[] args) throws Exception {
        Checks.run(args[0], "app", StreamsGroups::failover);
    }

    /** An exactly-once count survives a thread's crash, and then its instance's shutdown. */
    static void failover(Checks c) throws Exception {
        System.out.println(c.name);
        String input = c.topic("in", 2), output = c.topic("out", 1);
        var standbys = new ConfigEntry("streams.num.standby.replicas", "1");
        Checks.get(c.admin.incrementalAlterConfigs(Map.of(
            new ConfigResource(ConfigResource.Type.GROUP, c.name),
            List.of(new AlterConfigOp(standbys, AlterConfigOp.OpType.SET)))).all());
        var crashed = new AtomicBoolean();
        var instances = List.of(start(c, 0, crashed), start(c, 1, crashed));
        var reader = Transactions.reader(c, output);
        for (int done = 0; done < 300; done += 100) {
            c.fill(input, 0, 50);
            if (done == 100) Transactions.moveLeaders(c);
            if (done == 200) {
                int[] active = {-1};
                Checks.until("an active task and its standby", () -> {
                    active[0] = activeInstance(instances.get(0));
                    return active[0] >= 0 && active[0] == activeInstance(instances.get(1))
                        && instances.get(1 - active[0]).metadataForLocalThreads().stream()
                            .anyMatch(thread -> !thread.standbyTasks().isEmpty());
                });
                instances.get(active[0]).close();
            }
            c.fill(input, 1, 50);
            var read = Checks.values(Checks.read(reader, 100));
            Checks.same(Checks.numbers(done + 1, done + 101), read, "the counts");
        }
        instances.forEach(KafkaStreams::close);
        Checks.holds(crashed.get(), "no thread crashed");
        c.fill(output, 0, 1);
        Checks.same(List.of("0"), Checks.values(Checks.read(reader, 1)), "after the last count");
    }

    /** Where this instance would query the count, or -1 until the other one has the standby. */
    static int activeInstance(KafkaStreams streams) {
        var found = streams.queryMetadataForKey("counts", "all", new StringSerializer());
        if (found == null) return -1;
        int active = found.activeHost().port();
        var other = new HostInfo("localhost", 1 - active);
        return found.standbyHosts().equals(Set.of(other)) ? active : -1;
    }

    /** The index serves as the advertised port, to which nothing connects. */
    static KafkaStreams start(Checks c, int index, AtomicBoolean crashed) throws Exception {
        var builder = new StreamsBuilder();
        builder.<String, String>stream(c.name + "-in").groupBy((key, value) -> "all")
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream().mapValues(count -> {
                if (count == 150 && !crashed.getAndSet(true)) {
                    throw new IllegalStateException("a deliberate crash");
                }
                return Long.toString(count);
            }).to(c.name + "-out");
        Path state = Files.createTempDirectory("streams");
        c.keep(() -> Utils.delete(state.toFile()));
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", c.bootstrap, "application.id", c.name,
            "group.protocol", "streams", "application.server", "localhost:" + index,
            "processing.guarantee", "exactly_once_v2", "state.dir", state.toString(),
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class, "statestore.cache.max.bytes", 0,
            "fetch.max.wait.ms", 50));
        var streams = c.keep(new KafkaStreams(builder.build(), config));
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
        return streams;
    }
}
