# Runs tests at level 4 with some seeds and with a decision list, as commit 544453cb did. This script is
# never edited. Its lines of output that contain "result:" are in results.txt.
#
# It runs in its own directory, and its argument is a directory for temporary files.
set -e
ringtail sim test -C level4 -vet=off -c -o "$1/worlds.test"
ringtail sim test -C level4 -vet=off -sim.all -c -o "$1/all.test"

# Under -sim.all, the seeds 3 and 7 have long stalls.
for seed in 1 2 3 7; do
	echo "result: SetRealism(4) with seed $seed"
	"$1/worlds.test" -test.run=World -sim.dir="$1" -sim.seed=$seed
	echo "result: -sim.all at level 4 with seed $seed"
	"$1/all.test" -test.run=Existing -test.v -sim.all -sim.realism=4 -sim.date=2027-03-31 -sim.dir="$1" -sim.seed=$seed
	echo "result: bubbles under -sim.all at level 4 with seed $seed"
	"$1/all.test" -test.run=Bubbles -test.v -sim.all -sim.realism=4 -sim.date=2027-03-31 -sim.dir="$1" -sim.seed=$seed
done

echo "result: -sim.all with the level and the late starts and wakes of a decision list"
"$1/all.test" -test.run=Existing -test.v -sim.all -sim.dir="$1" -sim.replay=existing.decisions
