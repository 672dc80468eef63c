import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * What Wellhead does not serve: the Java client must say so at once and never wait for its time-out. These hold at Wellhead only;
 * the day one of them is served, its check moves to the others.
 */
class RefusalChecks {
    static final String PREFIX = "not served: ";

    static void into(Map<String, Checks.Body> all) {
        refuse(all, "groups of the consumer protocol", UnsupportedVersionException.class, c -> {
            // The properties that only classic groups have are left out.
            KafkaConsumer<byte[], byte[]> r = c.keep(new KafkaConsumer<>(Map.of("bootstrap.servers", c.bootstrap, "group.protocol", "consumer", "group.id", c.name),
                new ByteArrayDeserializer(), new ByteArrayDeserializer()));
            r.subscribe(List.of(c.topic("t", 1)));
            return poll(() -> r.poll(Duration.ofMillis(200)));
        });
        refuse(all, "share groups", UnsupportedVersionException.class, c -> {
            KafkaShareConsumer<byte[], byte[]> r = c.keep(new KafkaShareConsumer<>(Map.of("bootstrap.servers", c.bootstrap, "group.id", c.name),
                new ByteArrayDeserializer(), new ByteArrayDeserializer()));
            r.subscribe(List.of(c.topic("t", 1)));
            return poll(() -> r.poll(Duration.ofMillis(200)));
        });
        admin(all, "streams groups", a -> Checks.get(a.describeStreamsGroups(Set.of("none")).all()));
    }

    /** Polls until it fails: the share consumer looks at errors only between two polls. */
    private static Object poll(Checks.Call poll) throws Exception {
        long end = System.nanoTime() + Checks.WAIT.toNanos();
        while (System.nanoTime() < end) {
            poll.run();
        }
        return "nothing";
    }

    interface Attempt {
        Object run(Checks c) throws Exception;
    }

    interface AdminAttempt {
        Object run(Admin a) throws Exception;
    }

    private static void refuse(Map<String, Checks.Body> all, String what, Class<? extends Exception> kind, Attempt attempt) {
        all.put(PREFIX + what, c -> {
            Exception e = Checks.fails(kind, () -> attempt.run(c));
            // A client that retries a refusal ends with a time-out in place of it.
            for (Throwable t = e; t != null; t = t.getCause()) {
                boolean late = t instanceof org.apache.kafka.common.errors.TimeoutException;
                Checks.holds(!late || kind.isInstance(t), "it waited for a time-out: " + e);
            }
            Checks.holds(e.getMessage() != null && !e.getMessage().isBlank(), "an error without words");
            System.out.println(e.getMessage());
        });
    }

    private static void admin(Map<String, Checks.Body> all, String what, AdminAttempt attempt) {
        refuse(all, what, UnsupportedVersionException.class, c -> attempt.run(c.admin));
    }
}
