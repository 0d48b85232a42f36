// Package database tests the recipes of docs/guides/libraries.md for pgx, go-sql-driver/mysql and go-redis,
// against PostgreSQL, MariaDB and Redis. Each recipe runs beside the library's own dialer on the kernel.
//
// The tests need root, and Debian's packages postgresql, mariadb-server-core, mariadb-client-core,
// redis-server and dnsmasq-base. Each test starts its own servers, in namespaces that lead nowhere.
package database
