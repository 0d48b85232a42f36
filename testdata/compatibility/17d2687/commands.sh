# A script with the commands sandbox and faults, as it was written for commit 17d2687. It is never edited.
# It prints commands.txt: exit codes and JSON fields, but no messages, because those may be reworded.

# status prints the exit code of a command.
status() {
	"$@" >/dev/null 2>&1
	echo "exit code $?: $*"
}

# fields prints the named fields of the JSON object on standard input.
fields() {
	python3 -c 'import json, sys; o = json.load(sys.stdin); print(json.dumps({k: o[k] for k in sys.argv[1:]}))' "$@"
}

mkdir site
echo 'hello from a fake server' >site/hello

status ringtail sandbox -- true
status ringtail sandbox -- sh -c 'exit 3'
status ringtail sandbox --nonsense -- true
status ringtail sandbox -- site/hello
status ringtail sandbox -- no-such-command

ringtail sandbox --fake api.test=site --record allowed.json -- curl -sS http://api.test/hello
grep '"tcp"' allowed.json | fields network names
status ringtail sandbox --record denied.json -- curl http://other.test./
head -n 1 denied.json | fields network names denied

mkfifo started finished
ringtail sandbox --faults off --debug box.sock -- sh -c 'echo >started; read line <finished' &
timeout 60 cat started >/dev/null || exit
ringtail faults --host box.sock
ringtail faults --host box.sock drop=5%,delay=40ms
ringtail faults --host box.sock --json | fields faults changeable
status ringtail faults --host box.sock nonsense=1
ringtail faults --host box.sock off
echo >finished
wait
status ringtail faults --host box.sock
