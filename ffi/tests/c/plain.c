/* The convenience API: NUL-terminated strings, struct initializers and error names. */
#include "common.h"

static int is(const char *a, const char *b) { return strcmp(a, b) == 0; }

static void codes(void) {
    CHECK(is(wh_error_name(WH_ERR_NO_OFFSET), "NO_OFFSET") && WH_ERR_NO_OFFSET == -168);
    CHECK(is(wh_error_text(WH_ERR_NO_ERROR), "Success") && is(wh_error_name(WH_ERR_TOPIC_ALREADY_EXISTS), "TOPIC_ALREADY_EXISTS"));
    CHECK(is(wh_error_name(99999), "UNKNOWN_CODE") && strlen(wh_error_text(INT32_MIN)) > 0);
}

static void structs(void) {
    wh_send s = WH_SEND_INIT, want_s = {.key_len = -1, .value_len = -1, .partition = -1};
    wh_partition p = WH_PARTITION_INIT, want_p = {
        .partition = WH_PARTITION_ANY, .offset = WH_OFFSET_INVALID,
        .leader_epoch = -1, .metadata_len = -1};
    CHECK(WH_OFFSET_TAIL(2 + 3) == -2005 && -WH_OFFSET_BEGINNING == 2);
    CHECK(memcmp(&s, &want_s, sizeof s) == 0);
    CHECK(memcmp(&p, &want_p, sizeof p) == 0);
}

int main(int argc, char **argv) {
    if (argc < 2)
        return 2;
    codes();
    structs();

    uint64_t broker = 0, producer = 0, consumer = 0, left = 0, batch = 0;
    OK(wh_broker_open(WH_TEXT(argv[1]), NULL, 0, &broker, &err));
    char address[256];
    copy_bootstrap(broker, address, sizeof address);
    wh_property properties[] = {
        WH_PROPERTY("bootstrap.servers", address),
        WH_PROPERTY("group.id", "by-hand"),
        WH_PROPERTY("auto.offset.reset", "earliest"),
    };
    OK(wh_producer_new(properties, 1, &producer, &err));
    OK(wh_producer_send(producer, "greetings", "ann", -1, "hello", -1, 1, &err));
    OK(wh_producer_send(producer, "greetings", NULL, 0, "a\0b", 3, 2, &err));
    OK(wh_producer_flush(producer, 20000, &left, &err));
    CHECK(left == 0);

    OK(wh_consumer_new(properties, 3, &consumer, &err));
    const char *topics[] = {"greetings"};
    OK(wh_consumer_subscribe_to(consumer, topics, 1, &err));
    for (int seen = 0; seen < 2 && failures == 0;) {
        wh_view v;
        OK(wh_consumer_poll(consumer, 2, 1 << 20, 20000, &batch, &v, &err));
        CHECK(batch != 0);
        for (size_t i = 0; batch != 0 && i < v.record_count; i++, seen++) {
            const wh_record *r = &v.records[i];
            const uint8_t *data = v.arena + r->data_offset;
            if (seen == 0)
                CHECK(r->key_len == 3 && r->value_len == 5 && memcmp(data, "annhello", 8) == 0);
            else
                CHECK(r->key_len == -1 && r->value_len == 3 && memcmp(data, "a\0b", 3) == 0);
        }
        if (batch != 0)
            OK(wh_batch_free(batch, &err));
    }
    OK(wh_consumer_close(consumer, 10000, &err));
    OK(wh_producer_close(producer, 0, &err));
    OK(wh_broker_close(broker, &err));
    if (failures == 0)
        printf("the C ABI holds\n");
    return failures != 0;
}
