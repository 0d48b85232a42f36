package runner

import "slices"

// BlindSpots is the set of the settings of a bubble's hosts that hide races from the search. A
// lower value hides fewer races.
type BlindSpots int

const (
	LongRoundTrip BlindSpots = 1 << iota // a preemption ends before the peer's response arrives
	FixedSeeds                           // each host with faults has a Config.Seed
)

// blindSpotAdvice returns the cause and the remedy of each blind spot of a test. Only the test's
// best bubble counts, because a test may have a long link beside a short one, or a kept failure
// beside a case without seeds.
func blindSpotAdvice(bubbles []BlindSpots) (advice []string) {
	if len(bubbles) == 0 {
		return nil
	}
	best := slices.Min(bubbles)
	if best&FixedSeeds != 0 {
		advice = append(advice, "Config.Seed hides races and other losses; also search a case without it")
	}
	if best&LongRoundTrip != 0 {
		advice = append(advice, "A long round trip hides races with the peer's response; also search a link with delay=50us")
	}
	return advice
}
