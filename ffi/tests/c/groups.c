/* A share consumer with each kind of acknowledgement, a redrive, and a KIP-848 consumer. */
#include "common.h"

enum { WAIT_MS = 60000 };

static int responds(uint64_t admin, const char *op, const char *request, const char *expected) {
    uint64_t batch = 0;
    wh_view v;
    OK(wh_admin_call(admin, TEXT(op), TEXT(request), WAIT_MS, &batch, &v, &err));
    if (failures != 0)
        exit(1);
    int found = memmem(v.arena, v.arena_len, expected, strlen(expected)) != NULL;
    OK(wh_batch_free(batch, &err));
    return found;
}

/* Polls the expected delivery, renews its lock and acknowledges it. */
static void process(uint64_t consumer, int64_t offset, uint32_t count, uint32_t kind) {
    uint64_t batch = 0;
    wh_view v;
    OK(wh_share_consumer_poll(consumer, 1, WAIT_MS, &batch, &v, &err));
    CHECK(v.event_count == 1 && v.record_count == 1);
    if (failures != 0)
        exit(1);
    CHECK(v.records[0].offset == offset && WH_DELIVERY_COUNT(v.events[0]) == count);
    CHECK(memcmp(v.arena + v.records[0].data_offset, "job", 3) == 0);
    wh_acknowledgement a = {WH_DELIVERY_ID(v.events[0]), offset, WH_ACKNOWLEDGE_RENEW, 0};
    OK(wh_batch_free(batch, &err));
    OK(wh_share_consumer_acknowledge(consumer, &a, 1, NULL, 0, &err));
    a.kind = kind;
    OK(wh_share_consumer_acknowledge(consumer, &a, 1, TEXT("a reason"), &err));
    CHECK(wh_share_consumer_acknowledge(consumer, &a, 1, NULL, 0, &err) == STATE);
    OK(wh_share_consumer_commit(consumer, WAIT_MS, &err));
}

int main(int argc, char **argv) {
    if (argc < 2)
        return 2;
    char address[256];
    const char *topic = "t";
    uint64_t broker = open_broker(argv[1]), batch = 0, remaining = 0, consumer = 0;
    copy_bootstrap(broker, address, sizeof address);
    uint64_t admin = open_client(ADMIN, address), producer = open_client(PRODUCER, address);
    CHECK(responds(admin, "create_queue",
                   "{\"topic\":\"t\",\"group\":\"s\",\"partitions\":1,"
                   "\"configs\":{\"wellhead.share.retry.backoff.ms\":\"0\"}}", "{}"));
    OK(wh_producer_send(producer, topic, NULL, 0, "job", -1, 0, &err));
    OK(wh_producer_flush(producer, WAIT_MS, &remaining, &err));

    uint64_t worker = open_client(SHARE_CONSUMER, address);
    OK(wh_share_consumer_subscribe(worker, &topic, 1, &err));
    process(worker, 0, 1, WH_ACKNOWLEDGE_RELEASE);
    process(worker, 0, 2, WH_ACKNOWLEDGE_REJECT);
    int64_t lock_ms = 0;
    OK(wh_share_consumer_lock_timeout(worker, &lock_ms, &err));
    CHECK(lock_ms == 30000);

    wh_property properties[] = {
        WH_PROPERTY("bootstrap.servers", address),
        WH_PROPERTY("group.id", "c"),
        WH_PROPERTY("group.protocol", "consumer"),
        WH_PROPERTY("auto.offset.reset", "earliest"),
    };
    wh_view v;
    topic = "dlq.t";
    OK(wh_consumer_new(properties, 4, &consumer, &err));
    OK(wh_consumer_subscribe_to(consumer, &topic, 1, &err));
    OK(wh_consumer_poll(consumer, 10, 1 << 20, WAIT_MS, &batch, &v, &err));
    CHECK(v.record_count == 1 && memmem(v.arena, v.arena_len, "a reason", 8) != NULL);
    OK(wh_batch_free(batch, &err));
    CHECK(responds(admin, "describe_groups", "{\"groups\":[\"c\"]}", "\"type\":\"consumer\""));

    CHECK(responds(admin, "redrive", "{\"group\":\"s\"}", "\"redriven\":1"));
    process(worker, 1, 1, WH_ACKNOWLEDGE_ACCEPT);

    OK(close_any(SHARE_CONSUMER, worker));
    OK(close_any(CONSUMER, consumer));
    OK(close_any(PRODUCER, producer));
    OK(close_any(ADMIN, admin));
    OK(close_any(BROKER, broker));
    if (failures == 0)
        printf("the C ABI holds\n");
    return failures != 0;
}
