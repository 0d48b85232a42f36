# Runs tests at level 3 with some seeds and with a decision list, and tests that draw random numbers, as commit
# ed429cec did. This script is never edited. Its lines of output that contain "result:" are in results.txt.
#
# It runs in its own directory, and its argument is a directory for temporary files.
set -e
ringtail sim test -C level3 -vet=off -c -o "$1/level3.test"
ringtail sim test -C existing -vet=off -sim.all -c -o "$1/existing.test"

# Under -sim.all, the seeds 3 and 7 have long stalls.
for seed in 1 2 3 7; do
	echo "result: SetRealism(3) with seed $seed"
	"$1/level3.test" -test.run=Schedule -sim.dir="$1" -sim.seed=$seed
	echo "result: -sim.all at level 3 with seed $seed"
	"$1/existing.test" -test.run=Schedule -test.v -sim.all -sim.realism=3 -sim.date=2027-03-31 -sim.dir="$1" -sim.seed=$seed
done

echo "result: -sim.all with the level and the starting time of a decision list"
"$1/existing.test" -test.run=Schedule -test.v -sim.all -sim.dir="$1" -sim.replay=existing.decisions

echo "result: math/rand/v2 beside two hosts"
"$1/level3.test" -test.run=Random -sim.dir="$1"
echo "result: math/rand/v2 under -sim.all at level 2"
"$1/existing.test" -test.run=Random -test.v -sim.all -sim.dir="$1"
echo "result: math/rand/v2 under -sim.all at level 3"
"$1/existing.test" -test.run=Random -test.v -sim.all -sim.realism=3 -sim.date=2027-03-31 -sim.dir="$1" -sim.seed=2
