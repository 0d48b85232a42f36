# Runs a test with synctest under -sim.all with some seeds, as commit e13212a6 did. This script is
# never edited. Its lines of output that contain "result:" are in results.txt.
#
# It runs in its own directory, and its argument is a directory for temporary files.
set -e
ringtail sim test -C bubbles -vet=off -sim.all -c -o "$1/bubbles.test"

for seed in 1 2 3 7; do
	echo "result: level 2 with seed $seed"
	"$1/bubbles.test" -test.v -sim.all -sim.dir="$1" -sim.seed=$seed
	echo "result: level 3 with seed $seed"
	"$1/bubbles.test" -test.v -sim.all -sim.realism=3 -sim.date=2027-03-31 -sim.dir="$1" -sim.seed=$seed
done
