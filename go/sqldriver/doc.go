// Package sqldriver is the database/sql driver "wellhead". It runs SQL on a data directory or a
// cluster, which stores what the statements create.
//
//	import _ "github.com/wellhead-io/wellhead/go/sqldriver"
//
//	db, err := sql.Open("wellhead", "./data") // or "host:9092"
//	_, err = db.Exec("INSERT INTO sales VALUES (?, ?)", "Oslo", 5)
//	err = db.QueryRow("SELECT total FROM totals WHERE city = ?", "Oslo").Scan(&total)
//
// A query sees this process's earlier statements, also through materialized views. Each statement
// commits by itself, so Begin fails. The cluster's errors are of the type kafka.Error, and warnings
// go to the default logger of log/slog. See docs/reference/connections.md.
package sqldriver
