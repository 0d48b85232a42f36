package database_test

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"

	"github.com/ringtail-net/ringtail/api"
)

const (
	password = "made-up-password"
	value    = "made-up-value" // every call sends it
	poolSize = 10
)

// A database is a server and its client library.
type database struct {
	name     string
	programs []string
	prepare  func(l lab)           // creates the server's files
	server   func(l lab) *exec.Cmd // serves with and without TLS
	ready    string                // what the server prints when it listens
	stop     os.Signal             // makes the server close its connections and exit

	// keepAlive has the server's arguments for a TCP keep-alive in each idle second.
	keepAlive []string

	// open returns a pool by the recipe. If n is nil, the pool has the library's own dialer.
	open func(l lab, n *api.Net, secure bool) pool
}

// A pool is a client that keeps poolSize idle connections.
type pool struct {
	call func() error
	hold func() (release func()) // takes a connection out of the pool, or opens one
}

// fill opens all connections of the pool.
func (p pool) fill() {
	for range poolSize {
		defer p.hold()()
	}
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// postgresProgram returns the path of a program that Debian keeps out of PATH.
func postgresProgram(name string) string {
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
	return append(paths, name)[0]
}

var postgres = database{
	name:     "PostgreSQL",
	programs: []string{postgresProgram("initdb"), postgresProgram("postgres")},
	prepare: func(l lab) {
		l.run(l.command(postgresProgram("initdb"), "--no-sync", "--no-locale", "--username=app", "--pwfile="+l.write("password", password), "data"))
		l.write("data/pg_hba.conf", "host all all all password\n") // the client sends the password itself, not a hash
	},
	server: func(l lab) *exec.Cmd {
		return l.command(postgresProgram("postgres"), "-D", "data", "-F", "-h", serverIP, "-k", "",
			"--ssl=on", "--ssl_cert_file="+l.path("cert.pem"), "--ssl_key_file="+l.path("key.pem"))
	},
	ready:     "ready to accept connections",
	stop:      syscall.SIGINT,
	keepAlive: []string{"--tcp_keepalives_idle=1", "--tcp_keepalives_interval=1"},
	open: func(l lab, n *api.Net, secure bool) pool {
		ctx := context.Background()
		url := "postgres://app:" + password + "@" + serverName + "/postgres?pool_max_conns=" + strconv.Itoa(poolSize) +
			"&sslmode=" + choose(secure, "verify-full", "disable")
		var db *pgxpool.Pool
		if n == nil {
			db = must(pgxpool.New(ctx, url))
		} else {
			db = must(openPostgres(ctx, n, url))
		}
		return pool{
			call: func() error { return db.QueryRow(ctx, "select $1::text", value).Scan(new(string)) },
			hold: func() func() { return must(db.Acquire(ctx)).Release },
		}
	},
}

var mariaDB = database{
	name:     "MariaDB",
	programs: []string{"mariadb-install-db", "mariadbd"},
	prepare: func(l lab) {
		l.run(l.command("mariadb-install-db", "--no-defaults", "--datadir="+l.path("data"), "--skip-test-db", "--skip-name-resolve",
			"--innodb-log-file-size=4M"))
		l.write("init.sql", "create user if not exists app identified by '"+password+"';\n")
	},
	server: func(l lab) *exec.Cmd {
		return l.command("mariadbd", "--no-defaults", "--datadir="+l.path("data"), "--socket="+l.path("socket"), "--bind-address="+serverIP,
			"--skip-name-resolve", "--innodb-log-file-size=4M", "--init-file="+l.path("init.sql"),
			"--ssl-cert="+l.path("cert.pem"), "--ssl-key="+l.path("key.pem"))
	},
	ready:     "ready for connections",
	stop:      syscall.SIGTERM,
	keepAlive: []string{"--tcp_keepalive_time=1", "--tcp_keepalive_interval=1"},
	open: func(l lab, n *api.Net, secure bool) pool {
		dsn := "app:" + password + "@tcp(" + serverName + ")/?tls=" + strconv.FormatBool(secure)
		var db *sql.DB
		if n == nil {
			db = must(sql.Open("mysql", dsn))
		} else {
			db = must(openMySQL(n, dsn))
		}
		db.SetMaxIdleConns(poolSize)
		return pool{
			call: func() error { return db.QueryRow("select '" + value + "'").Scan(new(string)) },
			hold: func() func() {
				conn := must(db.Conn(context.Background()))
				return func() { conn.Close() }
			},
		}
	},
}

var redisServer = database{
	name:     "Redis",
	programs: []string{"redis-server"},
	prepare:  func(lab) {},
	server: func(l lab) *exec.Cmd {
		return l.command("redis-server", "--bind", serverIP, "--port", "6380", "--save", "", "--requirepass", password,
			"--tls-port", "6379", "--tls-cert-file", "cert.pem", "--tls-key-file", "key.pem", "--tls-auth-clients", "no")
	},
	ready:     "Ready to accept connections",
	stop:      syscall.SIGTERM,
	keepAlive: []string{"--tcp-keepalive", "1"},
	open: func(l lab, n *api.Net, secure bool) pool {
		ctx := context.Background()
		url := choose(secure, "rediss", "redis") + "://:" + password + "@" + serverName + choose(secure, "", ":6380") +
			"?pool_size=" + strconv.Itoa(poolSize)
		var db *redis.Client
		if n == nil {
			db = redis.NewClient(must(redis.ParseURL(url)))
		} else {
			db = must(openRedis(n, url))
		}
		return pool{
			call: func() error { return db.Set(ctx, "key", value, 0).Err() },
			hold: func() func() {
				conn := db.Conn()
				l.check(conn.Ping(ctx).Err())
				return func() { conn.Close() }
			},
		}
	},
}

// start starts the server, and returns a function that shuts it down.
func (d database) start(l lab, args ...string) (stop func()) {
	server := d.server(l)
	server.Args = append(server.Args, args...)
	l.start(server, d.ready)
	return func() {
		l.check(server.Process.Signal(d.stop))
		l.check(server.Wait())
	}
}
