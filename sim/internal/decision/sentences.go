package decision

import "fmt"

// maxSingleStalls is how many stalls at one line are described one by one.
const maxSingleStalls = 3

// Sentences describes decisions to the reader of a report, one in each line. Many stalls at one line
// of the source share a sentence, and skips have none, because they do nothing to the program.
func Sentences(ds []Decision) []string {
	stallsAt := map[string]int{}
	for _, d := range ds {
		if d.IsStall() {
			stallsAt[d.visit.place()]++
		}
	}
	var lines []string
	for _, d := range ds {
		stalls, pending := stallsAt[d.visit.place()]
		switch {
		case d.isSkip(), d.IsStall() && !pending:
		case d.IsAboutFrames():
			lines = append(lines, d.String())
		case d.IsFault():
			lines = append(lines, d.timed(d.note))
		case stalls <= maxSingleStalls:
			lines = append(lines, d.stallSentence("for "+d.arg))
		default:
			lines = append(lines, d.stallSentence(fmt.Sprintf("and %d times later", stalls-1)))
			delete(stallsAt, d.visit.place())
		}
	}
	return lines
}

// timed returns a text with the time of the decision before it.
func (d Decision) timed(text string) string { return fmt.Sprintf("%.3fs %s", d.when.Seconds(), text) }

func (d Decision) stallSentence(extent string) string {
	sentence := d.timed(fmt.Sprintf("%s at %s %s", d.what, d.visit.place(), extent))
	if d.note != "" {
		sentence += ", in " + d.note
	}
	return sentence
}
