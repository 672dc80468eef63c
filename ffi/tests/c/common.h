/* Assertion macros and fixtures shared by the C ABI tests. */
#ifndef COMMON_H
#define COMMON_H

#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <wellhead.h>

enum { FAIL = -196, TRANSPORT = -195, ALL_BROKERS_DOWN = -187, INVALID_ARG = -186, TIMED_OUT = -185, QUEUE_FULL = -184, STATE = -172, NO_OFFSET = -168, PARTIAL = -158, INVALID_TYPE = -154 };

/* Kinds of handles, for masks. */
enum { BROKER = 1, PRODUCER = 2, CONSUMER = 4, ADMIN = 8, BATCH = 16, PROGRAM = 32, DRIVER = 64,
       SHARE_CONSUMER = 128, EVENT_STORE = 256, WORKER_POOL = 512, FOLLOWER = 1024,
       CONNECTION = 2048, STATEMENT = 4096, RESULT = 8192, ALL_KINDS = 16383 };
enum { KINDS = 14 };

static int failures; /* of threads as well: __atomic */

#define CHECK(condition)                                                                                                                  \
    do {                                                                                                                                  \
        if (!(condition)) {                                                                                                               \
            printf("%s:%d: not so: %s\n", __FILE__, __LINE__, #condition);                                                                \
            __atomic_add_fetch(&failures, 1, __ATOMIC_RELAXED);                                                                           \
        }                                                                                                                                 \
    } while (0)

#define OK(call)                                                                                                                          \
    do {                                                                                                                                  \
        int32_t code_ = (call);                                                                                                           \
        if (code_ != 0) {                                                                                                                 \
            printf("%s:%d: %s: %d %s\n", __FILE__, __LINE__, #call, code_, err.message);                                                  \
            __atomic_add_fetch(&failures, 1, __ATOMIC_RELAXED);                                                                           \
        }                                                                                                                                 \
    } while (0)

#define TEXT(s) (const uint8_t *)(s), strlen(s)

#define GROUP_METADATA "{\"group_id\":\"g\"}"

/* A plan of one table: text keys and text values of the topic "rows". */
#define TABLE_PLAN                                                                                                                        \
    "{\"nodes\":[{\"op\":{\"source\":{\"topic\":\"rows\",\"kind\":\"table\",\"key\":[{\"name\":\"k\",\"type\":\"string\"}],"                     \
    "\"fields\":[{\"name\":\"v\",\"type\":\"string\"}],\"format\":\"text\"}},\"inputs\":[]}]}"

/* Per thread, so that a message that belongs to another thread's call would show. */
static __thread wh_error err;

static inline void copy_bootstrap(uint64_t broker, char *to, size_t room) {
    uint64_t batch = 0;
    wh_view v;
    OK(wh_broker_bootstrap_servers(broker, &batch, &v, &err));
    CHECK(v.arena_len < room);
    memcpy(to, v.arena, v.arena_len), to[v.arena_len] = 0;
    OK(wh_batch_free(batch, &err));
}

static inline uint64_t open_broker(const char *dir) {
    uint64_t h = 0;
    OK(wh_broker_open(TEXT(dir), NULL, 0, &h, &err));
    return h;
}

static inline uint64_t open_client(int kind, const char *address) {
    wh_property props[] = {
        {TEXT("bootstrap.servers"), TEXT(address)},
        {TEXT("group.id"), TEXT("c")},
        {TEXT("enable.auto.commit"), TEXT("false")},
    };
    uint64_t h = 0;
    switch (kind) {
    case PRODUCER: OK(wh_producer_new(props, 1, &h, &err)); break;
    case CONSUMER: OK(wh_consumer_new(props, 3, &h, &err)); break;
    case SHARE_CONSUMER:
        props[1] = (wh_property)WH_PROPERTY("group.id", "s");
        OK(wh_share_consumer_new(props, 2, &h, &err));
        break;
    case WORKER_POOL: {
        static uint64_t consumer; /* It outlives the pools. */
        props[2] = (wh_property)WH_PROPERTY("share.acknowledgement.mode", "explicit");
        if (consumer == 0)
            OK(wh_share_consumer_new(props, 3, &consumer, &err));
        OK(wh_worker_pool_new(consumer, 1, -1, &h, &err));
        break;
    }
    case ADMIN: OK(wh_admin_new(props, 1, &h, &err)); break;
    case EVENT_STORE: {
        static uint64_t admin; /* It outlives the stores. */
        if (admin == 0)
            OK(wh_admin_new(props, 1, &admin, &err));
        OK(wh_event_store_open(admin, "events", NULL, 0, 60000, &h, &err));
        break;
    }
    case FOLLOWER: {
        static uint64_t store; /* It outlives the followers. */
        if (store == 0)
            store = open_client(EVENT_STORE, address);
        OK(wh_event_store_follow(store, NULL, 0, NULL, 60000, &h, &err));
        break;
    }
    case CONNECTION: OK(wh_connection_new(props, 1, 60000, &h, &err)); break;
    case STATEMENT: {
        static uint64_t connection; /* It outlives the statements. */
        if (connection == 0)
            connection = open_client(CONNECTION, address);
        OK(wh_connection_prepare(connection, TEXT("SHOW STREAMS"), &h, &err));
        break;
    }
    case RESULT: {
        static uint64_t statement; /* It outlives the results. */
        if (statement == 0)
            statement = open_client(STATEMENT, address);
        OK(wh_statement_execute(statement, NULL, 0, 0, &h, &err));
        break;
    }
    case PROGRAM: {
        wh_property of_program[] = {{TEXT("bootstrap.servers"), TEXT(address)}, {TEXT("application.id"), TEXT("c-program")}, {TEXT("create.sources"), TEXT("true")}};
        OK(wh_streams_start(TEXT(TABLE_PLAN), of_program, 3, NULL, 0, &h, &err));
        break;
    }
    case DRIVER: OK(wh_driver_new(TEXT(TABLE_PLAN), NULL, 0, NULL, 0, &h, &err)); break;
    default: CHECK(!"a kind of client");
    }
    return h;
}

static inline int32_t close_any(int kind, uint64_t h) {
    switch (kind) {
    case BROKER: return wh_broker_close(h, &err);
    case PRODUCER: return wh_producer_close(h, 0, &err);
    case CONSUMER: return wh_consumer_close(h, 10000, &err);
    case SHARE_CONSUMER: return wh_share_consumer_close(h, 10000, &err);
    case WORKER_POOL: return wh_worker_pool_close(h, &err);
    case ADMIN: return wh_admin_close(h, &err);
    case EVENT_STORE: return wh_event_store_close(h, &err);
    case FOLLOWER: return wh_follower_close(h, &err);
    case CONNECTION: return wh_connection_close(h, &err);
    case STATEMENT: return wh_statement_close(h, &err);
    case RESULT: return wh_result_close(h, &err);
    case PROGRAM: return wh_streams_close(h, 10000, &err);
    case DRIVER: return wh_driver_close(h, &err);
    default: return wh_batch_free(h, &err);
    }
}

#endif
