import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The writer of transaction_load.c with Java's client, which uses transaction protocol v2. It has
 * the same arguments, records and output, but any failed transaction ends it.
 */
public class TransactionLoad {
    static final int PARTITIONS = 4, VALUE_BYTES = 100, BURST = 64;
    static final long UNMEASURED = 0, LAST = -1;

    static KafkaProducer<byte[], byte[]> producer;
    static String topic;
    static boolean transactional;

    public static void main(String[] args) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[1]));
        for (int i = 7; i < args.length; i += 2) config.put(args[i], args[i + 1]);
        topic = args[2];
        transactional = config.containsKey("transactional.id");
        var bytes = new ByteArraySerializer();
        producer = new KafkaProducer<>(config, bytes, bytes);
        if (transactional) producer.initTransactions();
        long intervalNs = Long.parseLong(args[3]) * 1_000_000, rate = Long.parseLong(args[4]);
        writeFor(Double.parseDouble(args[5]), intervalNs, rate, false);
        System.out.println("measuring");
        writeFor(Double.parseDouble(args[6]), intervalNs, rate, true);
        if (transactional) producer.beginTransaction();
        for (int p = 0; p < PARTITIONS; p++) produce(p, LAST);
        if (transactional) producer.commitTransaction();
        producer.close();
    }

    static void produce(int partition, long stamp) {
        var value = ByteBuffer.allocate(VALUE_BYTES).order(ByteOrder.nativeOrder()).putLong(stamp);
        producer.send(new ProducerRecord<>(topic, partition, null, value.array()));
    }

    static void writeFor(double seconds, long intervalNs, long rate, boolean measured) {
        long start = System.nanoTime(), sent = 0, commits = 0;
        int burst = rate > 0 ? 1 : intervalNs > 0 ? BURST : PARTITIONS;
        for (; System.nanoTime() - start < seconds * 1e9; commits++) {
            long now = System.nanoTime(), deadline = now + intervalNs;
            if (transactional) producer.beginTransaction();
            do {
                long due = rate > 0 ? start + sent * 1_000_000_000 / rate : now;
                if (due > now) {
                    LockSupport.parkNanos(500_000);
                    continue;
                }
                for (int i = 0; i < burst; i++) {
                    produce((int) (sent++ % PARTITIONS), measured ? due : UNMEASURED);
                }
            } while ((now = System.nanoTime()) < deadline);
            if (transactional) producer.commitTransaction();
        }
        producer.flush();
        double took = (System.nanoTime() - start) / 1e9;
        if (measured) {
            System.out.printf(Locale.ROOT,
                "{\"records\": %d, \"records_per_s\": %f, \"transactions_per_s\": %f}%n",
                sent, sent / took, commits / took);
        }
    }
}
