/* SQL: a prepared statement runs with other values, and its rows arrive as typed Arrow batches. */
#include "common.h"

static uint64_t run(uint64_t connection, const char *script, const char *params) {
    uint64_t statement = 0, result = 0;
    OK(wh_connection_prepare(connection, TEXT(script), &statement, &err));
    OK(wh_statement_execute(statement, TEXT(params), 0, &result, &err));
    OK(wh_statement_close(statement, &err));
    return result;
}

int main(int argc, char **argv) {
    if (argc < 2)
        return 2;
    char address[256];
    uint64_t broker = open_broker(argv[1]), insert = 0, result = 0, batch = 0;
    copy_bootstrap(broker, address, sizeof address);
    uint64_t connection = open_client(CONNECTION, address);
    OK(wh_connection_ping(connection, &err));
    OK(wh_result_close(run(connection, "CREATE TABLE t (id int PRIMARY KEY, day date)", ""), &err));

    OK(wh_connection_prepare(connection, TEXT("INSERT INTO t VALUES ($1, $2)"), &insert, &err));
    OK(wh_statement_execute(insert, TEXT("[1, \"1970-01-03\"]"), 0, &result, &err));
    wh_view v;
    OK(wh_result_summary(result, &batch, &v, &err));
    char summary[512];
    snprintf(summary, sizeof summary, "%.*s", (int)v.arena_len, (const char *)v.arena);
    CHECK(strstr(summary, "\"row_count\":1") != NULL);
    OK(wh_batch_free(batch, &err));
    OK(wh_result_close(result, &err));
    CHECK(wh_statement_execute(insert, TEXT("[1, null]"), 0, &result, &err) != 0);
    CHECK(strcmp(err.sql_state, "23505") == 0);

    /* A finished result outlives its connection, and a statement does not. */
    result = run(connection, "SELECT day, id FROM t WHERE id < $n", "{\"n\": 2}");
    OK(wh_connection_close(connection, &err));
    CHECK(wh_statement_execute(insert, TEXT("[2, null]"), 0, &batch, &err) == STATE);
    OK(wh_statement_close(insert, &err));

    struct ArrowArray rows;
    struct ArrowSchema schema;
    OK(wh_result_next(result, &rows, &schema, &err));
    if (failures != 0)
        return 1;
    CHECK(rows.length == 1 && rows.n_children == 2);
    CHECK(strcmp(schema.children[0]->name, "day") == 0);
    CHECK(strcmp(schema.children[0]->format, "tdD") == 0);
    CHECK(strcmp(schema.children[1]->format, "i") == 0);
    CHECK(((const int32_t *)rows.children[0]->buffers[1])[rows.children[0]->offset] == 2);
    rows.release(&rows);
    schema.release(&schema);
    OK(wh_result_next(result, &rows, &schema, &err));
    CHECK(rows.release == NULL && schema.release == NULL);

    OK(wh_result_close(result, &err));
    OK(wh_broker_close(broker, &err));
    if (failures == 0)
        puts("the C ABI holds");
    return failures == 0 ? 0 : 1;
}
