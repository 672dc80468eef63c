/* Transactions: commit, abort, offsets, and the flags of abortable and fatal errors. */
#include "common.h"

enum { WAIT_MS = 60000 };

static uint64_t open_transactional(const char *address) {
    wh_property properties[] = {
        WH_PROPERTY("bootstrap.servers", address),
        WH_PROPERTY("transactional.id", "c"),
    };
    uint64_t producer = 0;
    OK(wh_producer_new(properties, 2, &producer, &err));
    OK(wh_producer_init_transactions(producer, WAIT_MS, &err));
    return producer;
}

/* Begins a transaction and writes one record to the log. */
static void begin_with(uint64_t producer, const char *value) {
    uint64_t remaining = 0;
    OK(wh_producer_begin_transaction(producer, &err));
    OK(wh_producer_send(producer, "t", NULL, 0, value, -1, 0, &err));
    OK(wh_producer_flush(producer, WAIT_MS, &remaining, &err));
    CHECK(remaining == 0);
}

int main(int argc, char **argv) {
    if (argc < 2)
        return 2;
    char address[256];
    uint64_t broker = open_broker(argv[1]), batch = 0;
    copy_bootstrap(broker, address, sizeof address);
    uint64_t consumer = open_client(CONSUMER, address), zombie = open_transactional(address);
    wh_view v;

    begin_with(zombie, "fenced");
    uint64_t producer = open_transactional(address);
    CHECK(wh_producer_commit_transaction(zombie, WAIT_MS, &err) == WH_ERR_FENCED);
    CHECK(err.flags == WH_FLAG_FATAL);

    /* A malformed record fails the whole transaction. */
    begin_with(producer, "aborted");
    wh_send malformed = WH_SEND_INIT;
    malformed.topic_len = 2;
    int16_t result = 0;
    CHECK(wh_producer_send_batch(producer, TEXT("t"), &malformed, 1, &result, &err) == PARTIAL);
    CHECK(wh_producer_commit_transaction(producer, WAIT_MS, &err) == INVALID_ARG);
    CHECK(err.flags == WH_FLAG_TXN_REQUIRES_ABORT);
    OK(wh_producer_abort_transaction(producer, WAIT_MS, &err));

    begin_with(producer, "committed");
    wh_partition p = WH_PARTITION_INIT;
    p.topic_len = 1, p.partition = 0, p.offset = 42;
    OK(wh_consumer_group_metadata(consumer, &batch, &v, &err));
    OK(wh_producer_send_offsets_to_transaction(producer, &p, 1, TEXT("t"), v.arena, v.arena_len,
                                               WAIT_MS, &err));
    OK(wh_batch_free(batch, &err));
    OK(wh_producer_commit_transaction(producer, WAIT_MS, &err));

    OK(wh_consumer_offsets(consumer, WH_OFFSETS_COMMITTED, &p, 1, TEXT("t"), WAIT_MS, &batch, &v,
                           &err));
    CHECK(v.partition_count == 1 && v.partitions[0].offset == 42);
    OK(wh_batch_free(batch, &err));
    p.offset = WH_OFFSET_BEGINNING;
    OK(wh_consumer_assign(consumer, WH_ASSIGN_REPLACE, &p, 1, TEXT("t"), &err));
    OK(wh_consumer_poll(consumer, 10, 1 << 20, WAIT_MS, &batch, &v, &err));
    CHECK(v.record_count == 1 && memcmp(v.arena + v.records[0].data_offset, "committed", 9) == 0);
    OK(wh_batch_free(batch, &err));

    OK(close_any(CONSUMER, consumer));
    OK(close_any(PRODUCER, zombie));
    OK(close_any(PRODUCER, producer));
    OK(close_any(BROKER, broker));
    if (failures == 0)
        printf("the C ABI holds\n");
    return failures != 0;
}
