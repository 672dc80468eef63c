/* The librdkafka load generator and read_committed reader of transactions.py.
 *
 *   transaction_load write BOOTSTRAP TOPIC INTERVAL_MS RATE WARMUP_S SECONDS [PROPERTY VALUE]...
 *   transaction_load read BOOTSTRAP TOPIC
 *
 * The writer produces for INTERVAL_MS and then commits, like kafka-producer-perf-test.sh. With an
 * interval of 0, a transaction has one record per partition. A RATE of 0 is unlimited. Without
 * transactional.id the writer never commits, which shows the limit of the generator itself.
 *
 * A value starts with the monotonic time at which it was due, so latency includes the time that
 * the writer was blocked in a commit. java/TransactionLoad.java writes the same records. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "rdkafka.h"

enum { PARTITIONS = 4, VALUE_BYTES = 100, BURST = 64, MAX_SAMPLES = 1 << 22 };
/* In place of a time: a warm-up record, and a partition's last record. */
enum { UNMEASURED = 0, LAST = -1 };

static rd_kafka_t *client;
static rd_kafka_topic_t *topic;
static int transactional;
static char reason[512];

static void fail(const char *message) {
    fprintf(stderr, "%s\n", message);
    exit(1);
}

static void check(rd_kafka_error_t *error) {
    if (error) fail(rd_kafka_error_string(error));
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
    if (rd_kafka_conf_set(conf, name, value, reason, sizeof reason)) fail(reason);
}

static int64_t now_ns(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000000LL + t.tv_nsec;
}

/* Without a delivery callback, librdkafka's flush sleeps 10 ms at a time, which limits any broker
 * to under 100 transactions per second. A failed transactional record fails its commit. */
static void delivered(rd_kafka_t *producer, const rd_kafka_message_t *message, void *opaque) {
    if (message->err && !transactional) fail(rd_kafka_err2str(message->err));
}

static void begin(void) {
    rd_kafka_poll(client, 0);

    if (transactional) check(rd_kafka_begin_transaction(client));
}

/* Returns 0 if the transaction had to be aborted. */
static int commit(void) {
    rd_kafka_error_t *error;
    while (transactional && (error = rd_kafka_commit_transaction(client, -1))) {
        int must_abort = rd_kafka_error_txn_requires_abort(error);
        if (!must_abort && !rd_kafka_error_is_retriable(error)) check(error);
        rd_kafka_error_destroy(error);
        if (must_abort) {
            check(rd_kafka_abort_transaction(client, -1));
            return 0;
        }
    }
    return 1;
}

/* Returns 0 if the queue is full, or if the transaction has failed, which commit() will find. */
static int produce(int partition, int64_t stamp) {
    static char value[VALUE_BYTES];
    memcpy(value, &stamp, sizeof stamp);
    if (!rd_kafka_produce(topic, partition, RD_KAFKA_MSG_F_COPY, value, VALUE_BYTES, NULL, 0, NULL))
        return 1;
    rd_kafka_resp_err_t code = rd_kafka_last_error();
    if (code != RD_KAFKA_RESP_ERR__QUEUE_FULL && code != RD_KAFKA_RESP_ERR__STATE)
        fail(rd_kafka_err2str(code));
    return 0;
}

static void write_for(double seconds, int64_t interval_ns, int64_t rate, int measured) {
    int64_t start = now_ns(), sent = 0, records = 0, commits = 0, aborts = 0;
    int burst = rate ? 1 : interval_ns ? BURST : PARTITIONS;
    while (now_ns() - start < seconds * 1e9) {
        int64_t first = sent, now = now_ns(), deadline = now + interval_ns;
        begin();
        do {
            int64_t due = rate ? start + sent * 1000000000 / rate : now, goal = sent + burst;
            int64_t stamp = measured ? due : UNMEASURED;
            while (due <= now && sent < goal && produce(sent % PARTITIONS, stamp)) sent++;
            if (sent < goal) usleep(500);
        } while ((now = now_ns()) < deadline);
        if (commit()) {
            commits++;
            records += sent - first;
        } else {
            aborts++;
        }
    }
    if (rd_kafka_flush(client, 60000)) fail("the flush timed out");
    double took = (now_ns() - start) / 1e9;
    if (measured)
        printf("{\"records\": %ld, \"aborts\": %ld, \"records_per_s\": %f, "
               "\"transactions_per_s\": %f}\n",
               records, aborts, records / took, commits / took);
}

static void write_all(int64_t interval_ns, int64_t rate, double warmup_s, double seconds) {
    if (transactional) check(rd_kafka_init_transactions(client, 120000));
    write_for(warmup_s, interval_ns, rate, 0);
    puts("measuring");
    fflush(stdout);
    write_for(seconds, interval_ns, rate, 1);
    do {
        begin();
        for (int p = 0; p < PARTITIONS; p++) produce(p, LAST);
    } while (!commit());
}

static int ascending(const void *a, const void *b) {
    return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

static void read_all(void) {
    static float latency_ms[MAX_SAMPLES];
    int64_t previous[PARTITIONS] = {0}, stall = 0, count = 0;
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    for (int p = 0; p < PARTITIONS; p++) rd_kafka_consume_start_queue(topic, p, 0, queue);
    for (int open = PARTITIONS; open;) {
        rd_kafka_message_t *message = rd_kafka_consume_queue(queue, 120000);
        if (!message) fail("no record for two minutes");
        if (message->err) fail(rd_kafka_message_errstr(message));
        int64_t stamp, now = now_ns(), *before = &previous[message->partition];
        memcpy(&stamp, message->payload, sizeof stamp);
        rd_kafka_message_destroy(message);
        if (stamp == UNMEASURED) continue;
        if (*before && now - *before > stall) stall = now - *before;
        *before = now;
        if (count == MAX_SAMPLES) fail("too many records: limit the writer's rate");
        if (stamp == LAST) open--;
        else latency_ms[count++] = (now - stamp) / 1e6;
    }
    qsort(latency_ms, count, sizeof *latency_ms, ascending);
    printf("{\"records\": %ld, \"p50_ms\": %f, \"p99_ms\": %f, \"stall_s\": %f}\n", count,
           latency_ms[count / 2], latency_ms[count * 99 / 100], stall / 1e9);
}

int main(int argc, char **argv) {
    int writes = argc >= 8 && !strcmp(argv[1], "write");
    if (!writes && argc != 4) fail("see the head of transaction_load.c for the arguments");
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", argv[2]);
    set(conf, "log_level", "2");
        if (writes) rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    if (writes) set(conf, "enable.idempotence", "true");
    else set(conf, "isolation.level", "read_committed");
    for (int i = 8; i + 1 < argc; i += 2) {
        set(conf, argv[i], argv[i + 1]);
        transactional |= !strcmp(argv[i], "transactional.id");
    }
    rd_kafka_type_t type = writes ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER;
    if (!(client = rd_kafka_new(type, conf, reason, sizeof reason))) fail(reason);
    topic = rd_kafka_topic_new(client, argv[3], NULL);
    if (writes) write_all(atol(argv[4]) * 1000000, atol(argv[5]), atof(argv[6]), atof(argv[7]));
    else read_all();
    fflush(stdout);
    _exit(0);
}
