package ringtailtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/base/testcmd"
)

// explainFailure logs the report if t has failed. t is the parent of the run's bubble, so that a
// leaked goroutine counts too.
func (n *Network) explainFailure(t *testing.T) {
	if t.Failed() && n.trace != nil {
		fmt.Fprint(t.Output(), n.report())
	}
}

// report says what the network has done in a run that has failed, and how to repeat that run.
func (n *Network) report() string {
	n.mu.Lock()
	names := n.names
	n.mu.Unlock()
	text := fmt.Sprintf("ringtailtest: the link %s.\n", n.path.description)
	if packets := n.trace.text(names); packets != "" {
		text += "The last packets that were sent before the failure, without the ACKs that arrived:\n" + indent(packets)
	} else {
		text += "No packet was sent before the failure.\n"
	}
	if !isSearch() { // the search prints a command of its own
		command := testcmd.Line(testcmd.BuildFlags(), testcmd.Pattern(n.t.Name()))
		text += "To repeat this run, in the directory of the test:\n" + indent(command+"\n")
	}
	return text
}

func indent(text string) (indented string) {
	for line := range strings.Lines(text) {
		indented += "    " + line
	}
	return indented
}
