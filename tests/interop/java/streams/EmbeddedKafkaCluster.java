package org.apache.kafka.streams.integration.utils;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.server.util.MockTime;

/**
 * Replaces the class by which Kafka Streams' tests start their brokers. It uses the running cluster
 * that the environment variable BROKERS names. See transaction_suites.py.
 */
public class EmbeddedKafkaCluster {
    public final MockTime time = new MockTime();
    private Admin admin;

    public EmbeddedKafkaCluster(int brokers) {}

    public EmbeddedKafkaCluster(int brokers, Properties config) {}

    public String bootstrapServers() {
        return Objects.requireNonNull(System.getenv("BROKERS"), "BROKERS is not set");
    }

    public void start() {
        admin = Admin.create(Map.of("bootstrap.servers", bootstrapServers()));
    }

    public void stop() {
        admin.close();
    }

    /** Every node gets a replica, so that the leaders can move. */
    public void createTopic(String name, int partitions, int replicas) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) -1))).all().get();
    }

    public void createTopics(String... names) throws Exception {
        for (String name : names) createTopic(name, 1, 1);
    }

    public void deleteTopics(String... names) throws Exception {
        var existing = admin.listTopics().names().get().stream().filter(List.of(names)::contains);
        admin.deleteTopics(existing.toList()).all().get();
    }

    public void deleteAllTopics() throws Exception {
        admin.deleteTopics(admin.listTopics().names().get()).all().get();
    }

    /** Only streams groups (KIP-1071) have this setting. */
    public void setGroupStandbyReplicas(String group, int replicas) {}
}
