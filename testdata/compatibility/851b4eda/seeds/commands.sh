# Runs a test with SetRealism(2) and a test under -sim.all, each with some seeds and with a decision list, as commit
# 851b4eda did. This script is never edited. Its lines of output that contain "result:" are in results.txt.
#
# It runs in its own directory, and its argument is a directory for temporary files.
set -e
ringtail sim test -C level2 -vet=off -c -o "$1/level2.test"
ringtail sim test -C existing -vet=off -sim.all -c -o "$1/existing.test"

# Each seed chooses one of four limits for its delays, and these seeds have all four.
for flag in -sim.seed=1 -sim.seed=2 -sim.seed=6 -sim.seed=7 -sim.replay=level2.decisions; do
	echo "result: SetRealism(2) with $flag"
	"$1/level2.test" -sim.dir="$1" "$flag"
done
for flag in -sim.seed=1 -sim.seed=2 -sim.seed=6 -sim.seed=7 -sim.replay=existing.decisions; do
	echo "result: -sim.all with $flag"
	"$1/existing.test" -test.v -sim.all -sim.dir="$1" "$flag"
done
