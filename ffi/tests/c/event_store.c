/* An event store: conditions, partial reads, versions as text, ids, and followers. */
#include "common.h"

enum { WAIT_MS = 60000 };

int main(int argc, char **argv) {
    if (argc < 2)
        return 2;
    char address[256];
    uint64_t broker = open_broker(argv[1]), store = 0, batches[3] = {0};
    copy_bootstrap(broker, address, sizeof address);
    uint64_t admin = open_client(ADMIN, address);
    wh_property options[] = {WH_PROPERTY("partitions", "3")};
    OK(wh_event_store_open(admin, "accounts", options, 1, WAIT_MS, &store, &err));

    const wh_new_event events[] = {{.value = "opened", .value_len = -1, .timestamp = 7}, {0}};
    wh_key_state first, second, state;
#define APPEND(key, count, expected, to, batch) \
    wh_event_store_append(store, key, -1, events, count, expected, WAIT_MS, to, batch, &err)
    OK(APPEND("ann", 1, WH_EXPECT_NEW, &first, &batches[0]));
    if (failures != 0)
        return 1;
    OK(APPEND("ann", 2, first.version, &second, &batches[1]));
    CHECK(APPEND("ann", 1, first.version, &state, &batches[2]) == WH_ERR_VERSION_CONFLICT);
    CHECK(APPEND("ann", 1, WH_EXPECT_NEW, &state, &batches[2]) == WH_ERR_VERSION_CONFLICT);
    CHECK(APPEND("bob", 1, first.version, &state, &batches[2]) == WH_ERR_FOREIGN_VERSION);

    wh_view v;
    OK(wh_event_store_read(store, "ann", 3, first.version, -1, WAIT_MS, &state, &batches[2], &v,
                           &err));
    if (failures != 0)
        return 1;
    CHECK(v.record_count == 2 && v.records[0].timestamp == 7 && v.records[1].value_len == -1);
    CHECK(memcmp(v.arena + v.records[0].data_offset, "opened", 6) == 0);
    CHECK(state.offset == 2 && state.partition == v.events[0].partition && !state.partial);
    int32_t same = 0, different = 1;
    OK(wh_key_version_equal(state.version, second.version, &same, &err));
    OK(wh_key_version_equal(state.version, first.version, &different, &err));
    OK(wh_key_version_parse(first.version, &state, &err));
    CHECK(same == 1 && different == 0 && state.offset == 0);
    for (int i = 0; i < 3; i++)
        OK(wh_batch_free(batches[i], &err));

    const wh_event_attributes attributes[] = {{.event_type = "Opened", .id = "1"}, {0}};
    for (int i = 0; i < 2; i++) {
        OK(wh_event_store_append_typed(store, "bob", -1, events, attributes, 2, WH_EXPECT_NEW,
                                       WAIT_MS, &state, &batches[0], &err));
        OK(wh_batch_free(batches[0], &err));
    }
    int32_t more = 0;
    OK(wh_event_store_read_page(store, "bob", -1, NULL, 1, WAIT_MS, &state, &more, &batches[0], &v,
                                &err));
    CHECK(more == 1 && v.record_count == 1 && v.records[0].header_count == 5);

    uint64_t follower = 0;
    OK(wh_event_store_follow(store, "bob", -1, state.version, WAIT_MS, &follower, &err));
    OK(wh_follower_poll(follower, 10, WAIT_MS, &batches[1], &v, &err));
    if (failures != 0)
        return 1;
    CHECK(v.event_count == 1 && v.events[0].kind == WH_EVENT_RECORDS);
    CHECK(v.records[0].key_len == 3 && v.records[0].value_len == -1);
    OK(wh_follower_position(follower, &batches[2], &v, &err));
    CHECK(v.arena_len > 3 && memcmp(v.arena, "p1.", 3) == 0);
    OK(wh_follower_close(follower, &err));
    for (int i = 0; i < 3; i++)
        OK(wh_batch_free(batches[i], &err));

    OK(wh_event_store_erase(store, "bob", -1, WAIT_MS, &batches[0], &v, &err));
    char erasure[128];
    snprintf(erasure, sizeof erasure, "%.*s", (int)v.arena_len, (const char *)v.arena);
    CHECK(strstr(erasure, "\"existed\":true") && strstr(erasure, "\"derived_topics\":[]"));
    CHECK(strstr(erasure, "\"sinks\":[]"));
    OK(wh_event_store_read(store, "bob", -1, NULL, -1, WAIT_MS, &state, &batches[1], &v, &err));
    CHECK(v.record_count == 0 && state.offset == -1);
    for (int i = 0; i < 2; i++)
        OK(wh_batch_free(batches[i], &err));

    OK(wh_admin_close(admin, &err));
    CHECK(APPEND("ann", 1, WH_EXPECT_ANY, &state, &batches[0]) == STATE);
    OK(wh_event_store_close(store, &err));
    OK(wh_broker_close(broker, &err));
    if (failures == 0)
        puts("the C ABI holds");
    return failures != 0;
}
