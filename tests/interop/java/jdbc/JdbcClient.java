import com.google.gson.Gson;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.time.*;
import java.util.*;

/**
 * Runs the calls of test_postgres_clients_drivers.py with JDBC. It answers each JSON line of its
 * input with one line, using a new connection.
 */
public class JdbcClient {
    record Command(String sql, List<String> args) {}

    record Request(String url, String call, String zone, List<Command> statements) {}

    /** The default classes of these types lose digits, or use the Julian calendar. */
    static final Map<String, Class<?>> TIME_CLASSES = Map.of(
        "date", LocalDate.class, "time", LocalTime.class,
        "timestamp", LocalDateTime.class, "timestamptz", OffsetDateTime.class);

    public static void main(String[] args) throws IOException {
        var gson = new Gson();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String line; (line = input.readLine()) != null; ) {
            var request = gson.fromJson(line, Request.class);
            TimeZone.setDefault(TimeZone.getTimeZone(request.zone));
            try (var connection = DriverManager.getConnection(request.url)) {
                output.println(gson.toJson(respond(connection, request)));
            } catch (SQLException | RuntimeException e) {
                e.printStackTrace();
                output.println(gson.toJson(Map.of("failure", e.toString())));
            }
        }
    }

    static List<Object> respond(Connection connection, Request request) throws SQLException {
        var results = new ArrayList<Object>();
        var commands = request.statements;
        var first = commands.get(0);
        var catalog = connection.getMetaData();
        switch (request.call) {
            case "execute" -> {
                for (var command : commands) results.add(execute(connection, command));
            }
            case "infer" -> {
                var described = connection.prepareStatement(first.sql).getParameterMetaData();
                var parameters = new ArrayList<String>();
                for (int i = 1; i <= described.getParameterCount(); i++) {
                    parameters.add(described.getParameterTypeName(i));
                }
                var result = new TreeMap<>(execute(connection, first));
                result.put("parameters", parameters);
                results.add(result);
            }
            // Each row of the first statement is the parameters of the second.
            case "transfer" -> {
                var rows = connection.prepareStatement(first.sql).executeQuery();
                var insert = connection.prepareStatement(commands.get(1).sql);
                while (rows.next()) {
                    for (int i = 1; i <= 2; i++) insert.setObject(i, value(rows, i));
                    results.add(Map.of("count", insert.executeUpdate()));
                }
            }
            case "batch" -> {
                var statement = connection.prepareStatement(first.sql);
                for (var command : commands) bind(statement, command).addBatch();
                try {
                    results.add(Map.of("counts", statement.executeBatch()));
                } catch (BatchUpdateException e) {
                    results.add(Map.of("sqlstate", e.getSQLState()));
                }
                results.add(Map.of("valid", connection.isValid(60)));
            }
            // The driver obeys a fetch size only within a transaction.
            case "fetch" -> {
                connection.setAutoCommit(false);
                connection.setReadOnly(true);
                var savepoint = connection.setSavepoint();
                var statement = connection.prepareStatement(first.sql);
                statement.setFetchSize(3);
                results.add(collect(statement.executeQuery()));
                connection.releaseSavepoint(savepoint);
                connection.commit();
            }
            case "getSchemas" -> results.add(collect(catalog.getSchemas(null, first.sql)));
            case "getTables" -> results.add(collect(
                catalog.getTables(null, "public", first.sql, new String[] {"TABLE", "VIEW"})));
            case "getColumns" ->
                results.add(collect(catalog.getColumns(null, "public", first.sql, "%")));
            case "getPrimaryKeys" ->
                results.add(collect(catalog.getPrimaryKeys(null, "public", first.sql)));
            default -> throw new IllegalArgumentException("unknown call " + request.call);
        }
        return results;
    }

    static Map<String, Object> execute(Connection connection, Command command) {
        try (var statement = bind(connection.prepareStatement(command.sql), command)) {
            if (statement.execute()) return collect(statement.getResultSet());
            return Map.of("count", statement.getUpdateCount());
        } catch (SQLException e) {
            System.err.println(e);
            return Map.of("sqlstate", e.getSQLState());
        }
    }

    /** Types.OTHER sends a parameter without a type. */
    static PreparedStatement bind(PreparedStatement statement, Command command)
            throws SQLException {
        for (int i = 0; i < command.args.size(); i++) {
            statement.setObject(i + 1, command.args.get(i), Types.OTHER);
        }
        return statement;
    }

    static Map<String, Object> collect(ResultSet result) throws SQLException {
        var columns = result.getMetaData();
        List<String> names = new ArrayList<>(), types = new ArrayList<>();
        for (int i = 1; i <= columns.getColumnCount(); i++) {
            names.add(columns.getColumnLabel(i));
            types.add(columns.getColumnTypeName(i));
        }
        var rows = new ArrayList<List<Object>>();
        while (result.next()) {
            var row = new ArrayList<Object>();
            for (int i = 1; i <= names.size(); i++) row.add(printable(value(result, i)));
            rows.add(row);
        }
        return new TreeMap<>(Map.of("names", names, "types", types, "rows", rows));
    }

    static Object value(ResultSet result, int column) throws SQLException {
        var timeClass = TIME_CLASSES.get(result.getMetaData().getColumnTypeName(column));
        return timeClass == null ? result.getObject(column) : result.getObject(column, timeClass);
    }

    static Object printable(Object value) throws SQLException {
        if (value instanceof Array array) return array.getArray();
        if (value instanceof byte[] bytes) return HexFormat.of().formatHex(bytes);
        return value == null || value instanceof Number ? value : value.toString();
    }
}
